package queue

import (
	"context"
	"fmt"
	"math"

	"github.com/mqadmin/mqadmin/internal/engine/ticket"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// mergeQueues appends the messages of connection queues to q, each once, and deletes those queues. If the
// messages of one connection are all that the session has, those in flight keep their packet identifiers.
func (q *Queue) mergeQueues(list ...*Queue) error {
	if len(list) == 0 {
		return nil
	}
	known := map[ticket.ID]struct{}{}
	err := q.copyPages(func(_ *txn.Tx, page []Stored) error {
		for _, s := range page {
			known[s.Entry.Ticket.ID] = struct{}{}
		}
		return nil
	})
	if len(list) == 1 && len(known) == 0 {
		known = nil
	}
	for _, further := range list {
		if err == nil {
			err = further.copyPages(func(tx *txn.Tx, page []Stored) error {
				q.lock()
				defer q.mu.Unlock()
				defer q.save(tx)
				return q.mergePage(page, known)
			})
		}
		if err != nil {
			return err
		}
		further.endSession(packet.NormalDisconnection, endMoved)
	}
	q.wakeConsumer()
	return nil
}

// mergePage appends messages of a connection queue to q, except for those in known, which it extends. If that
// is nil, the messages keep their packet identifiers. q.mu is held.
func (q *Queue) mergePage(page []Stored, known map[ticket.ID]struct{}) error {
	if q.closed {
		return ErrClosed
	}
	if err := q.loadExtent(); err != nil {
		return err
	}
	for _, s := range page {
		if _, has := known[s.Entry.Ticket.ID]; has {
			continue
		}
		if known != nil { // several clients may have used the same packet identifiers
			known[s.Entry.Ticket.ID] = struct{}{}
			if s.Entry.State == msgstore.Released {
				continue // the client has received it
			}
			s.Entry = ResetDelivery(s.Entry)
		}
		q.insertEntry(s)
	}
	return nil
}

// deleteMessages deletes all messages of the queue, after other queues have got them.
func (q *Queue) deleteMessages() error {
	return q.changePages(context.Background(), 0, math.MaxUint64, func(page []Stored) error {
		q.takeStored(page, func(*entry) bool { return true })
		return nil
	})
}

// mergeConnQueues merges the connection queues that a previous process has left into the
// queues of their sessions.
func (m *Manager) mergeConnQueues(ids []message.SessionID) error {
	further := map[*Queue][]*Queue{}
	for _, id := range ids {
		session, _ := splitQueueID(id)
		b := m.newQueue(OpenRequest{ID: id, Durable: true, Options: m.cfg.Defaults()})
		m.setup.Inc()
		if q := m.Get(session); q != nil {
			further[q] = append(further[q], b)
		} else {
			b.endSession(packet.NormalDisconnection, endDeleted)
		}
	}
	for q, list := range further {
		if err := q.mergeQueues(list...); err != nil {
			return fmt.Errorf("could not merge the queues of several connections of client %s: %w", q.id, err)
		}
	}
	return nil
}
