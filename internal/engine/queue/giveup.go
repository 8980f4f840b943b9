package queue

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// A client may still hold the packet identifier of a message that the broker has given up, and would take the next message with that
// identifier for a repetition. PUBREL would free the identifier, but many clients begin to process a message at PUBREL, and this one
// must not be processed. So a retired entry without a payload takes the place of the message. It keeps the identifier in use, and sends
// nothing unless the client continues the exchange.

const (
	// retiredExpiry marks the message of a retired entry, like releaseExpiry.
	retiredExpiry = 2
	// maxRetired limits the retired entries of a queue. Beyond it, the oldest identifiers are released.
	maxRetired = 1000
)

func (e *entry) isRetired() bool { return e.state == entryReceived && e.msg.Expires == retiredExpiry }

// retireID adds a retired entry for a message that has left the queue, if the client may hold its identifier. was is a copy of the entry
// from before its removal. The caller has locked q.mu.
func (q *Queue) retireID(tx *txn.Tx, was *entry) {
	isHere := was.sentHere && q.att != nil // the client counts it against its receive maximum
	isOpenAtClient := was.state >= entrySent && (was.qos == 2 || isHere)
	if !isOpenAtClient || q.inflight.byID.find(was.pid) != nil {
		return
	}
	e := &entry{
		msg:         &message.Message{Mountpoint: q.id.Mountpoint, Topic: strings.Clone(was.msg.Topic), QoS: 2, Expires: retiredExpiry},
		entryOrigin: &entryOrigin{}, pid: was.pid, qos: was.qos, state: entryReceived, ready: true, sentHere: isHere, sentAt: max(was.sentAt, 1),
	}
	q.inflight.addEntry(e)
	if isHere {
		q.inflight.sentHere.add(e)
	}
	if q.stored && e.qos == 2 {
		tx.Issuer().Observe(q.ledger.seen.Latest())
		e.ticket = tx.Issue(q.sessionID())
		e.seq = q.ledger.add(e.ticket)
		q.addStored(e)
	}
}

// carryRetired prepares a retired entry for a new connection, and reports whether that connection has to send its PUBREL. It does so
// only if there are too many retired entries. One of QoS 1 is removed, because only the old connection has counted it.
func (w *inflight) carryRetired(e *entry) (sendsPubrel bool) {
	e.sentHere = false
	if e.qos < 2 {
		w.removeEntry(e)
	} else if w.retired-w.retiredHere > w.findRetiredLimit() {
		w.retiredHere++
		return true
	}
	return false
}

// findRetiredLimit leaves half of the client's Receive Maximum to new messages.
func (w *inflight) findRetiredLimit() int {
	if w.receiveMaximum == 0 {
		return maxRetired
	}
	return min(maxRetired, w.receiveMaximum/2)
}

// findLimit returns maxMessages without the places that the client may still keep for the retired entries of earlier connections.
// MQTT.js does that, and closes a connection that exceeds its Receive Maximum.
func (w *inflight) findLimit() int {
	if w.receiveMaximum == 0 {
		return w.maxMessages
	}
	return min(w.maxMessages, max(w.receiveMaximum-w.retired+w.retiredHere, 1))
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
		if position == 0 || q.findPosition(e) != position || isRelease(e.msg) {
			return false
		}
		n, was = 1, *e
		if !e.isJob() {
			q.reportDrop(loss.Purged, e.msg)
		}
		q.finishJob(e, fate.GivenUp)
		return true
	}
	err = q.commitAndWait(ctx, func(tx *txn.Tx) error {
		if q.isLeaving() {
			return ErrMoving
		}
		defer q.retireID(tx, &was)
		q.takeUnstored(take)
		if !q.stored || n > 0 || position == 0 {
			return nil
		}
		if err := q.loadHead(); err != nil {
			return err
		}
		list, err := q.readMessages([]uint64{position})
		q.takeStored(list, take)
		return err
	})
	return n, err
}

// Release describes a call of ReleaseJobs.
type Release struct {
	Group, Filter string
	IsDryRun      bool
	// Until is zero or a time of the wall clock. A job that was dispatched then or later prevents the release.
	Until time.Time
}

// ErrLaterJobs says that a member has got a job since Release.Until.
var ErrLaterJobs = errors.New("the member has got another job meanwhile")

// Released counts the jobs that a member has lost.
type Released struct{ Returned, Dead int }

// ReleaseJobs takes all jobs of a group from a member. It closes the member's connections, which would otherwise get the next jobs.
func (m *Manager) ReleaseJobs(ctx context.Context, id message.SessionID, r Release) (n Released, err error) {
	queues := m.queuesOf(id)
	if len(queues) == 0 {
		return n, ErrNoSession
	}
	for _, q := range queues {
		var att *Attachment
		err = cmp.Or(err, q.commitAndWait(ctx, func(tx *txn.Tx) error {
			if err := q.releaseJobs(tx, r, fate.GivenUp, &n); err != nil || r.IsDryRun || q.att == nil {
				return err
			}
			att = q.att
			att.defersJobs = true
			return nil
		}))
		att.close(packet.AdministrativeAction)
	}
	return n, err
}

// TimeOutJobs takes the jobs of a group from a member that is offline.
func (m *Manager) TimeOutJobs(id message.SessionID, group, filter string) {
	for _, q := range m.queuesOf(id) {
		q.commit(func(tx *txn.Tx) {
			if q.att != nil {
				return
			}
			if err := q.releaseJobs(tx, Release{Group: group, Filter: filter}, fate.TimedOut, new(Released)); !errors.Is(err, ErrMoving) {
				m.logCommit(err)
			}
		})
	}
}

// isLeaving reports whether the queue has ended, or another node is about to fetch it. The caller has locked q.mu.
func (q *Queue) isLeaving() bool {
	if q.closed || q.isBeingDrained() {
		return true
	}
	return q.stored && q.hasMoved()
}

// releaseJobs returns the jobs that another member may get, and ends the others with the event ifBound. The caller has locked q.mu.
func (q *Queue) releaseJobs(tx *txn.Tx, r Release, ifBound fate.Event, n *Released) error {
	if q.isLeaving() || !q.hasLatestState() {
		return ErrMoving
	}
	if err := q.loadHead(); err != nil {
		return err
	}
	if err := q.checkNoLaterJobs(r); err != nil {
		return err
	}
	var taken []entry
	err := q.takeJobs(func(g groupKey) bool { return g == groupKey{r.Group, r.Filter} }, func(e *entry) fate.Event {
		event := fate.Unavailable
		if e.isBound() || q.move.isInDoubt(e) {
			event = ifBound
			n.Dead++
		} else {
			n.Returned++
		}
		if r.IsDryRun {
			return fate.None
		}
		taken = append(taken, *e)
		return event
	})
	for i := range taken {
		q.retireID(tx, &taken[i])
	}
	return err
}

// checkNoLaterJobs requires that the caller has locked q.mu.
func (q *Queue) checkNoLaterJobs(r Release) (refusal error) {
	if r.Until.IsZero() {
		return nil
	}
	err := q.takeJobs(func(g groupKey) bool { return g == groupKey{r.Group, r.Filter} }, func(e *entry) fate.Event {
		dispatched := q.m.cfg.Txns.Clock().ToWall(time.UnixMicro(int64(e.job.DispatchID.Time)))
		if !dispatched.Before(r.Until) {
			refusal = ErrLaterJobs
		}
		return fate.None
	})
	return cmp.Or(err, refusal)
}
