package queue

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"
	"unique"

	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// saveRecord stores the record of the session.
func (q *Queue) saveRecord() {
	if !q.stored {
		return
	}
	q.commit(func(tx *txn.Tx) {
		if !q.closed {
			q.putRecord(tx.Batch())
			tx.OnDurable(q.onRecordSaved)
		}
	})
}

// onRecordSaved packs the queue, because a saved record is the last step of going offline.
func (q *Queue) onRecordSaved(*txn.Tx) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.packIfIdle()
}

// putRecord adds the record of the session to b. The caller has locked q.mu.
func (q *Queue) putRecord(b *msgstore.Batch) {
	r := &message.SessionRecord{
		ID: q.id, Epoch: q.epoch, Expiry: q.expiry, UpperHalf: q.inflight.upperHalf, InGroups: q.subs.inGroups,
		HasDefaultExpiry: q.absence.hasDefaultExpiry, ResetPending: q.resetPending,
	}
	if !q.absence.since.IsZero() {
		r.OfflineSince, r.OfflineReason = q.absence.since.UnixMilli(), q.absence.reason
	}
	r.Dropped, r.HasLost = q.drops.total(), q.divergence.hasHappened.Load()
	q.drops.saved, q.divergence.isSaved = r.Dropped, r.HasLost
	if q.expiring != nil {
		r.HasExpiring, q.expiring.isUnsaved = true, false
	}
	b.PutSession(r)
}

// newStoredQueue returns the offline queue of a record. It reads its messages when they are needed.
func (m *Manager) newStoredQueue(r *message.SessionRecord) *Queue {
	q := m.newQueue(OpenRequest{
		ID: r.ID, Epoch: r.Epoch, Durable: true, Expiry: r.Expiry, UpperHalf: r.UpperHalf, ResetPending: r.ResetPending,
		Options: m.cfg.Settings.QueueOptions(),
	})
	q.absence.since, q.absence.reason = m.clock().Now(), brokerEnded
	q.absence.isUndated = r.OfflineSince == 0
	if r.OfflineSince != 0 {
		q.absence.since, q.absence.reason = time.UnixMilli(r.OfflineSince), unique.Make(r.OfflineReason).Value()
	}
	q.absence.hasDefaultExpiry = r.HasDefaultExpiry
	q.drops.beforeMove, q.drops.saved = r.Dropped, r.Dropped
	q.divergence.isSaved = r.HasLost || r.Dropped > 0 // older versions store only the count
	q.divergence.hasHappened.Store(q.divergence.isSaved)
	if r.HasExpiring {
		q.assumeExpiries(0)
	}
	q.subs.inGroups, q.jobs.isUnread = r.InGroups, r.InGroups
	return q
}

// dateCrash begins the absence of a client that was connected to the previous process. The clock may have been set forward since the
// record was read. The caller has locked q.mu.
func (q *Queue) dateCrash() {
	if q.absence.isUndated && !q.absence.since.IsZero() {
		q.absence.since = q.m.clock().Now()
	}
	q.absence.isUndated = false
}

// History has facts about a session that move with its queue from node to node. All but HasDiverged are for operators.
type History struct {
	// Dropped is the number of messages that limits of the queue have dropped, on all nodes.
	Dropped uint64
	// HasDiverged: the session has had a split brain, or a node has dropped a QoS 1 or 2 message of it.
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

// storedSubscriptions is the state of the copy that the message store has of the subscriptions of a
// durable session. If the metadata is lost, the session is registered again with that copy. Each
// subscription has a record, so a change writes as much as it changes.
type storedSubscriptions struct {
	// edition is the Manager.subscriptionsEdition at which the copy was complete, 0 if it may not be.
	edition uint64
	// inGroups: a subscription may belong to a shared group.
	inGroups bool
}

// SetSubscriptions updates the stored copy of a session's subscriptions after a change of these
// filters. find returns a current subscription. Concurrent calls find and write one after the other,
// so the newest state remains. It waits for the disk if there are more than maxUnawaited filters.
func (m *Manager) SetSubscriptions(id message.SessionID, filters []string, find func(message.SessionID, string) (message.Subscription, bool)) {
	q := m.Get(id)
	if q == nil || !q.stored || len(filters) == 0 {
		return
	}
	q.subscriptionsMu.Lock()
	var changed []message.Subscription
	var removed []string
	for _, f := range filters {
		if sub, ok := find(id, f); ok {
			changed = append(changed, sub)
		} else {
			removed = append(removed, f)
		}
	}
	q.storeSubscriptions(changed, removed)
	q.subscriptionsMu.Unlock()
	q.mu.Lock()
	q.eviction = nil // its limits depend on the subscriptions
	q.mu.Unlock()
	if len(filters) > maxUnawaited {
		q.m.logCommit(q.flush(context.Background()))
	}
}

// maxUnawaited is the largest change of subscriptions for whose writing nobody waits.
const maxUnawaited = 1024

// OutdateSubscriptions makes the next Open of each session compare the stored subscriptions with the
// current ones. It is called after the metadata was replaced.
func (m *Manager) OutdateSubscriptions() { m.subscriptionsEdition.Add(1) }

// updateSubscriptions makes the stored copy equal to the current subscriptions if it may differ:
// after the start of this process, after a tenure of the session on another node, and after
// OutdateSubscriptions.
func (q *Queue) updateSubscriptions(list func() []message.Subscription) {
	if !q.stored || list == nil {
		return
	}
	q.subscriptionsMu.Lock()
	defer q.subscriptionsMu.Unlock()
	edition := q.m.subscriptionsEdition.Load()
	q.lock()
	isComplete, inGroups := q.subs.edition == edition, q.subs.inGroups
	q.mu.Unlock()
	if isComplete {
		return
	}
	stored, err := q.m.cfg.Store.Subscriptions(q.id)
	if err != nil {
		q.m.logCommit(err)
		return
	}
	old := make(map[string]message.Subscription, len(stored))
	for _, sub := range stored {
		old[sub.Filter] = sub
	}
	var changed []message.Subscription
	for _, sub := range list() {
		joinsFirstGroup := isInGroup(sub) && !inGroups // the record has to say that it is in a group
		if was, ok := old[sub.Filter]; !ok || was != sub || joinsFirstGroup {
			changed = append(changed, sub)
		}
		delete(old, sub.Filter)
	}
	q.storeSubscriptions(changed, slices.Collect(maps.Keys(old)))
	q.lock()
	q.subs.edition = edition
	q.mu.Unlock()
}

// storeSubscriptions commits changes of the stored subscriptions. The caller has locked subscriptionsMu.
func (q *Queue) storeSubscriptions(changed []message.Subscription, removed []string) {
	q.commit(func(tx *txn.Tx) {
		if q.closed || len(changed)+len(removed) == 0 {
			return
		}
		b := tx.Batch()
		if !q.subs.inGroups && slices.ContainsFunc(changed, isInGroup) {
			q.subs.inGroups = true
			q.putRecord(b)
		}
		b.PutSubscriptions(q.id, changed)
		b.DeleteSubscriptions(q.id, removed)
	})
}

// isInGroup reports whether a subscription is shared.
func isInGroup(s message.Subscription) bool { return topic.IsShared(s.Filter) }
