package queue

import (
	"cmp"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// History has facts about a session that move with its queue from node to node. All but HasDiverged are for operators.
type History struct {
	// Dropped is the number of messages that limits of the queue have dropped, on all nodes.
	Dropped uint64
	// HasDiverged: the session has had a split brain, or a node has dropped a QoS 1 or 2 message of it; see divergence.go.
	HasDiverged bool
	// OfflineSince is the end of the last connection, zero while there is one. OfflineReason
	// is why it ended.
	OfflineSince  time.Time
	OfflineReason string
}

// brokerEnded is the offline reason of sessions whose connection ended with the process.
const brokerEnded = "the broker stopped unexpectedly while the client was connected"

// dropCounter counts the messages that limits have dropped, on all nodes that the session has been on.
type dropCounter struct {
	// sinceMove is the number since the last Open. It is kept apart, so that MergeHistory can raise the earlier count without losing it.
	sinceMove atomic.Uint64
	// beforeMove is the total at the last Open, and saved is the total in the record on disk. Both are guarded by Queue.mu.
	beforeMove, saved uint64
}

func (l *dropCounter) total() uint64 { return l.beforeMove + l.sinceMove.Load() }

// reportLoss reports and counts a message that the session does not get. Every discarded message must pass through it or through
// reportWithheld, because a merge would otherwise take the message for one that the client has completed; see divergence.
func (q *Queue) reportLoss(why loss.Reason, m *message.Message) {
	q.m.countDrop(why)
	if why == loss.QueueFull {
		q.sessionQueue().drops.sinceMove.Add(1)
	}
	if m.QoS > 0 {
		q.recordDivergence()
	}
	q.m.cfg.Losses.Add(loss.Loss{Reason: why, Client: q.sessionID(), Topic: m.Topic, Message: m})
}

// reportWithheld reports a message that a rule keeps from a wide filter. It was never meant for the session, so it is not a loss.
func (q *Queue) reportWithheld(m *message.Message) {
	if m.QoS > 0 {
		q.recordDivergence()
	}
	q.m.cfg.Losses.Announce(loss.Loss{Reason: loss.NotAuthorized, Client: q.sessionID(), Topic: m.Topic, Message: m})
}

// reportDrop reports a message that a limit, its expiry or an operator has dropped.
func (q *Queue) reportDrop(why loss.Reason, m *message.Message) {
	q.reportLoss(why, m)
	q.m.cfg.Observer.OnDropped(q.sessionID(), m, m.QoS, why.String())
}

// isWorthSaving reports whether the count has doubled. So saving costs next to
// nothing per message, and after a crash at least half of the count remains.
func (l *dropCounter) isWorthSaving() bool {
	return l.total() > 2*l.saved
}

// history returns the facts that the next owner of the session gets. The caller has locked q.mu.
func (q *Queue) history() History {
	return History{Dropped: q.drops.total(), HasDiverged: q.divergence.hasHappened.Load(), OfflineSince: q.absence.since, OfflineReason: q.absence.reason}
}

// MergeHistory merges the history from a former owner of the session. The count is a total, so the
// same history may be merged again.
func (m *Manager) MergeHistory(id message.SessionID, h History) {
	q := m.Get(id)
	if q == nil {
		return
	}
	q.mu.Lock()
	before := q.history()
	q.drops.beforeMove = max(q.drops.beforeMove, h.Dropped)
	if h.HasDiverged {
		q.recordDivergence()
	}
	if q.att == nil {
		q.absence.reason = cmp.Or(q.absence.reason, h.OfflineReason)
		q.absence.since = cmp.Or(q.absence.since, h.OfflineSince)
	}
	changed := q.history() != before
	q.mu.Unlock()
	if changed {
		q.saveRecord()
	}
}
