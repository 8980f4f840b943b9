package queue

import (
	"fmt"

	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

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
