package queue

import (
	"cmp"
	"context"
	"strings"

	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// A client may still hold the packet identifier of a message that the broker has given up, and would take the next message with that
// identifier for a repetition. PUBREL would free it, but makes many clients process the message. So a retired entry without a payload
// keeps the identifier in use, and sends nothing unless the client continues the exchange.

const (
	// retiredExpiry marks the message of a retired entry, like releaseExpiry.
	retiredExpiry = 2
	// maxRetired limits the retired entries of a queue. Beyond it, the oldest identifiers are released.
	maxRetired = 1000
)

func (e *entry) isRetired() bool { return e.state == entryReceived && e.msg.Expires == retiredExpiry }

// retireID replaces a message that has left the queue. was is its entry as it was before. q.mu is held.
func (q *Queue) retireID(tx *txn.Tx, was *entry) {
	isHere := was.sentHere && q.att != nil // the client counts it against its receive maximum
	if was.state < entrySent || was.qos < 2 && !isHere || q.inflight.byID.find(was.pid) != nil {
		return
	}
	e := &entry{
		msg:         &message.Message{Mountpoint: q.id.Mountpoint, Topic: strings.Clone(was.msg.Topic), QoS: 2, Expires: retiredExpiry},
		entryOrigin: &entryOrigin{}, pid: was.pid, qos: was.qos, state: entryReceived, ready: true, sentHere: isHere, sentAt: max(was.sentAt, 1),
	}
	if q.inflight.addEntry(e); isHere {
		q.inflight.sentHere.add(e)
	}
	if q.stored && e.qos == 2 {
		tx.Issuer().Observe(q.ledger.seen.Latest())
		e.ticket = tx.Issue(q.sessionID())
		e.seq = q.ledger.add(e.ticket)
		q.addStored(e)
	}
}

// carryRetired prepares a retired entry for a new connection, and reports whether that gets its PUBREL.
func (w *inflight) carryRetired(e *entry) bool {
	if e.sentHere = false; e.qos < 2 {
		w.removeEntry(e)
	} else if w.retired-w.retiredHere > maxRetired {
		w.retiredHere++
		return true
	}
	return false
}

// GiveUp removes the message at a position that Messages has listed, even if it is in flight, and returns 1 if there was one.
func (m *Manager) GiveUp(ctx context.Context, id message.SessionID, position uint64) (n int, err error) {
	q := m.Get(id)
	if q == nil {
		return 0, ErrNoSession
	}
	defer q.wakeConsumer()
	var was entry
	take := func(e *entry) bool {
		if position == 0 || cmp.Or(e.seq, q.positions[unstoredID{e, e.msg.ID}]) != position || isRelease(e.msg) {
			return false
		}
		if n, was = 1, *e; !e.isJob() {
			q.reportDrop(loss.Purged, e.msg)
		}
		q.finishJob(e, JobGivenUp)
		return true
	}
	err = q.commitAndWait(ctx, func(tx *txn.Tx) error {
		if q.closed || q.isBeingDrained() || q.stored && q.hasMoved() {
			return ErrMoving
		}
		defer q.retireID(tx, &was)
		if q.takeUnstored(take); !q.stored || n > 0 || position == 0 {
			return nil
		}
		if err := q.loadHead(); err != nil {
			return err
		}
		list, err := q.newReader().readMessages([]uint64{position})
		q.takeStored(list, take)
		return err
	})
	return n, err
}

// chargeFailure counts a failure for the oldest job of each group with a delivery limit. The client probably worked on that one.
func (a *Attachment) chargeFailure() {
	q := a.q
	q.mu.Lock()
	hasJobs := q.att == a && q.inflight.turns.begun > 0
	q.mu.Unlock()
	if !hasJobs || q.m.cfg.DeliveryLimit == nil {
		return
	}
	q.commit(func(tx *txn.Tx) {
		for _, e := range q.inflight.findOldestJobs() {
			if limit := q.m.cfg.DeliveryLimit(new(e.asStored())); limit > 0 && q.att == a {
				q.chargeJob(tx, e, limit)
			}
		}
	})
}

func (q *Queue) chargeJob(tx *txn.Tx, e *entry, limit int) {
	if e.job.Failures++; e.job.Failures == 1 {
		q.inflight.turns.suspects++
	}
	if int(e.job.Failures) < limit {
		q.updateStored(e)
		return
	}
	was := *e
	q.finishJob(e, JobFailed)
	q.inflight.removeEntry(e)
	q.deleteStored(e.seq)
	q.retireID(tx, &was)
}
