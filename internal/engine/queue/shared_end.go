package queue

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// detachConnection is Attachment.Detach for a shared session.
func (ss *sharedSession) detachConnection(a *Attachment, o DetachOptions) (wasAttached bool) {
	q, main := a.q, ss.sessionQueue
	ss.membershipMu.Lock()
	defer ss.membershipMu.Unlock()
	ss.mu.Lock()
	q.lock()
	mine := q.att == a
	if mine {
		q.detachConsumer()
	}
	q.mu.Unlock()
	if !mine {
		ss.mu.Unlock()
		q.m.wills.publishLate(q, o.Will, main.isClosed())
		return false
	}
	if isLast := ss.endQueue(q); !isLast {
		if o.Will != nil { // the session stays online, so the delay does not apply
			q.m.wills.publish(q.id, o.Will)
		}
		return true
	}
	if q != main && o.Will != nil {
		main.m.wills.store(main.id, nil, o.Will, main.m.logCommit)
		main.m.wills.delete(q.id, o.Will)
	}
	main.lock()
	main.endConnection(o)
	return true
}

// endQueue removes q from the session, and gives the messages that only q has to the other queues. The
// last one is merged into the session's own. It reports whether q was the last one.
// The caller has locked ss.mu, and this method unlocks it.
func (ss *sharedSession) endQueue(q *Queue) (isLast bool) {
	end, main := ss.findExclusive(q), ss.sessionQueue
	ss.queues = slices.DeleteFunc(ss.queues, func(other *Queue) bool { return other == q })
	delete(ss.sharedFrom, q)
	isLast = len(ss.queues) == 0
	ss.mu.Unlock()
	var err error
	switch {
	case !isLast:
		if err = ss.redeliverBelow(q, end); err == nil || main.isClosed() {
			err = ss.endRedelivered(q)
		}
	case q != main:
		err = mergeQueues(main, q)
	}
	if err != nil { // the queue is merged at the next start
		q.m.logCommit(fmt.Errorf("could not take over the messages of a closed connection of client %s: %w", main.id, err))
	}
	return isLast
}

// findExclusive returns the end of the messages that only q has: those below that sequence number.
// The caller has locked ss.mu.
func (ss *sharedSession) findExclusive(q *Queue) (end uint64) {
	end = math.MaxUint64
	if ss.mode == Balance {
		return end
	}
	for _, other := range ss.queues {
		if other != q {
			end = min(end, ss.sharedFrom[other][q]) // 0 for an older queue, which got all messages of q
		}
	}
	return end
}

// redeliverBelow delivers the messages of q below end to the remaining queues, and waits until they have
// them.
func (ss *sharedSession) redeliverBelow(q *Queue, end uint64) error {
	if end == 0 {
		return nil
	}
	return q.copyPages(func(tx *txn.Tx, page []Stored) error {
		for _, s := range page {
			if s.Seq >= end || s.Entry.State == msgstore.Released {
				continue
			}
			if err := ss.deliverMessage(tx, DeliveryOf(s.Message, &s.Entry)); err != nil && !errors.Is(err, ErrFull) {
				return err
			}
		}
		return nil
	})
}

// endRedelivered ends the queue of a connection after other queues have got its messages. The session's
// own queue remains, without messages.
func (ss *sharedSession) endRedelivered(q *Queue) error {
	if q != ss.sessionQueue {
		q.endSession(packet.NormalDisconnection, endMoved)
		return nil
	}
	return q.changePages(context.Background(), 0, math.MaxUint64, func(page []Stored) error {
		q.takeStored(page, func(*entry) bool { return true })
		return nil
	})
}

// removeQueue removes a queue from the session after a connection failed to attach.
func (ss *sharedSession) removeQueue(q *Queue) {
	if ss == nil {
		return
	}
	ss.membershipMu.Lock()
	defer ss.membershipMu.Unlock()
	ss.mu.Lock()
	ss.endQueue(q)
}

// connMerger moves the messages of connection queues into the session's own queue.
type connMerger struct {
	own *Queue
	// known has the tickets that own has. It is nil if the messages of one connection are all that the session has; those in flight
	// then keep their packet identifiers.
	known map[ticket.ID]struct{}
}

// mergeQueues appends the messages of connection queues to own, each once, and deletes those queues.
func mergeQueues(own *Queue, list ...*Queue) error {
	if len(list) == 0 {
		return nil
	}
	g := &connMerger{own, map[ticket.ID]struct{}{}}
	if err := own.copyPages(g.recordKnown); err != nil {
		return err
	}
	if len(list) == 1 && len(g.known) == 0 {
		g.known = nil
	}
	for _, further := range list {
		if err := further.copyPages(g.mergePage); err != nil {
			return err
		}
		further.endSession(packet.NormalDisconnection, endMoved)
	}
	own.wakeConsumer()
	return nil
}

func (g *connMerger) recordKnown(_ *txn.Tx, page []Stored) error {
	for _, s := range page {
		g.known[s.Entry.Ticket.ID] = struct{}{}
	}
	return nil
}

// mergePage appends messages of a connection queue.
func (g *connMerger) mergePage(tx *txn.Tx, page []Stored) error {
	q := g.own
	q.lock()
	defer q.mu.Unlock()
	defer q.save(tx)
	if q.closed {
		return ErrClosed
	}
	if err := q.loadExtent(); err != nil {
		return err
	}
	for _, s := range page {
		if _, has := g.known[s.Entry.Ticket.ID]; has {
			continue
		}
		if g.known != nil { // several clients may have used the same packet identifiers
			g.known[s.Entry.Ticket.ID] = struct{}{}
			if s.Entry.State == msgstore.Released {
				continue // the client has received it
			}
			s.Entry = ResetDelivery(s.Entry)
		}
		q.insertEntry(s)
	}
	return nil
}

// mergeConnQueues merges the connection queues that a previous process has left into the
// queues of their sessions.
func (m *Manager) mergeConnQueues(ids []message.SessionID) error {
	further := map[*Queue][]*Queue{}
	for _, id := range ids {
		b := m.newQueue(OpenRequest{ID: id, Durable: true, Options: m.cfg.Settings.QueueOptions()})
		m.setup.Inc()
		if q := m.Get(SessionOfStored(id)); q != nil {
			further[q] = append(further[q], b)
		} else {
			b.endSession(packet.NormalDisconnection, endDeleted)
		}
	}
	for q, list := range further {
		if err := mergeQueues(q, list...); err != nil {
			return fmt.Errorf("could not merge the queues of several connections of client %s: %w", q.id, err)
		}
	}
	return nil
}
