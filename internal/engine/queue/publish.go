package queue

import (
	"context"
	"fmt"
	"hash/maphash"

	"github.com/mqadmin/mqadmin/internal/base/serial"
	"github.com/mqadmin/mqadmin/internal/engine/transfer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Incoming is a QoS 2 PUBLISH of the client.
type Incoming struct {
	PacketID uint16
	Dup      bool
	// Message is nil if the content is not known.
	Message *message.Message
}

// hashContent never returns 0.
func (m *Manager) hashContent(msg *message.Message) uint32 {
	return uint32(31*maphash.String(m.seed, msg.Topic)+maphash.Bytes(m.seed, msg.Payload)) | 1
}

// DoubtInbound reports that the client may have released its open packet identifiers on a node that this one cannot
// reach. A PUBLISH with one of them then counts as a repetition only if it has the DUP flag and the same content.
func (a *Attachment) DoubtInbound() {
	a.q.lock()
	defer a.q.mu.Unlock()
	for _, m := range a.q.inbound.byID.all() {
		m.isDoubtful = true
	}
}

// ReceivePublish records a QoS 2 PUBLISH of the client and returns its message id and progress.
// wait is called once, and only with InboundRouting.
func (a *Attachment) ReceivePublish(p Incoming, newID func() message.ID, wait func(error)) (message.ID, InboundState) {
	q := a.q
	var sum uint32
	if q.stored && p.Message != nil {
		sum = q.m.hashContent(p.Message)
	}
	q.lock()
	stale, isReused := q.inbound.removeIfReused(p, sum)
	id, state := q.inbound.receivePublish(p.PacketID, sum, newID, q.stored, wait)
	if state == InboundNew && q.stored && !q.closed { // a closed queue has closed its destination lists
		q.m.destinations.openList(id)
	}
	q.mu.Unlock()
	if isReused && q.stored {
		q.deleteEndedInbound(p.PacketID, stale)
	}
	if state == InboundResumed {
		q.m.rememberDelivered(id)
	}
	return id, state
}

// StoreInbound stores the packet identifier and calls done. After that the message may leave the
// node. Clean sessions need no disk.
func (q *Queue) StoreInbound(pid uint16, id message.ID, done func(error)) {
	if !q.stored {
		done(nil)
		return
	}
	closed := false
	q.commit(func(b *msgstore.Batch) func(error) {
		// A new session with this id would inherit the identifier. The next owner of a draining queue would lack it,
		// and route the message a second time when the client repeats it there.
		if closed = q.closed || q.transfer.Stage() == transfer.Draining; closed {
			return nil
		}
		b.PutInbound(q.id, pid, msgstore.Inbound{ID: id, HasDestinationList: true})
		return func(err error) {
			q.lock()
			if m := q.inbound.findMessage(pid, id); m != nil && err == nil {
				m.stored = true
			}
			if err == nil && q.m.cfg.HasMoved != nil && q.m.cfg.HasMoved(q.id) { // the new owner may have used a replica that lacks the record
				err = ErrClosed
			}
			q.mu.Unlock()
			done(err)
		}
	})
	if closed {
		done(ErrClosed)
	}
}

// RouteInOrder runs route on another goroutine, after those of earlier calls. The order spans connections, because the
// client may reconnect and publish again while StoreInbound is still waiting for an earlier message.
func (q *Queue) RouteInOrder(route func()) {
	q.lock()
	if q.routing == nil {
		q.routing = &serial.Tasks{}
		q.routing.Start(func(run func()) { go run() })
	}
	tasks := q.routing
	q.mu.Unlock()
	tasks.Add(route)
}

// IsStored reports whether the queue is kept on disk.
func (q *Queue) IsStored() bool { return q.stored }

// RoutingResult is the result of routing a QoS 2 message.
type RoutingResult struct {
	// Err: not every destination has the message. With DeleteID, the client got an error and
	// the identifier is deleted; otherwise the message may be routed again.
	Err      error
	DeleteID bool
	// Remote: a destination is on another node, so the destination list does not have it.
	// The result is then stored, but nothing waits for it: the client repeats PUBLISH until
	// it has seen PUBREC, stored or not.
	Remote bool
}

// FinishRouting reports the result of routing a QoS 2 message.
func (q *Queue) FinishRouting(pid uint16, id message.ID, r RoutingResult) {
	q.lock()
	waiters, found := q.inbound.finishRouting(pid, id, r)
	q.mu.Unlock()
	switch {
	case !found:
		return
	case !q.stored:
	case r.Err == nil && r.Remote:
		q.saveRouted(pid, id)
	case r.Err != nil && r.DeleteID:
		// In another goroutine: the caller may be inside a commit of this queue.
		q.m.spawn(func() { q.deleteEndedInbound(pid, id) })
	}
	for _, w := range waiters {
		w(r.Err)
	}
}

// saveRouted stores that the message must not be routed again after a restart.
func (q *Queue) saveRouted(pid uint16, id message.ID) {
	q.commit(func(b *msgstore.Batch) func(error) {
		if q.inbound.isRouted(pid, id) && !q.closed {
			b.PutInbound(q.id, pid, msgstore.Inbound{ID: id, Routed: true, HasDestinationList: true})
		}
		return nil
	})
}

// deleteEndedInbound deletes the packet identifier of a message that was answered with an
// error or released elsewhere, unless the client has used it again.
func (q *Queue) deleteEndedInbound(pid uint16, id message.ID) {
	q.commit(func(b *msgstore.Batch) func(error) {
		q.m.destinations.closeList(id, b)
		if q.inbound.byID.find(pid) == nil && !q.closed {
			b.DeleteInbound(q.id, pid)
		}
		return nil
	})
}

// Pubrel deletes a packet identifier. done is called once, when PUBCOMP may be sent; known
// is false if the identifier was not in use.
func (a *Attachment) Pubrel(pid uint16, done func(known bool, err error)) {
	q := a.q
	if !q.stored {
		q.lock()
		_, known := q.inbound.removeID(pid)
		q.mu.Unlock()
		done(known, nil)
		return
	}
	known := false
	q.commit(func(b *msgstore.Batch) func(error) {
		if q.closed {
			return nil
		}
		var id message.ID
		if id, known = q.inbound.removeID(pid); !known {
			return nil
		}
		q.m.destinations.closeList(id, b)
		b.DeleteInbound(q.id, pid)
		return func(err error) {
			if err != nil { // a record that stayed on the disk would swallow a later message, so the next PUBREL deletes it again
				q.lock()
				q.inbound.restoreID(pid, msgstore.Inbound{ID: id, Routed: true})
				q.mu.Unlock()
			}
			done(true, err)
		}
	})
	if !known {
		done(false, nil)
	}
}

// CountInbound returns the number of QoS 2 messages for which the client has not sent PUBREL.
func (q *Queue) CountInbound() int {
	q.lock()
	defer q.mu.Unlock()
	return q.inbound.len()
}

// allInbound returns the client's QoS 2 messages that await PUBREL, in memory or on disk. q.mu is held.
func (q *Queue) allInbound() (all map[uint16]msgstore.Inbound, err error) {
	if !q.windowLoaded {
		if all, err = q.m.cfg.Store.Inbound(q.id); err != nil {
			return nil, fmt.Errorf("reading inbound packet identifiers: %w", err)
		}
	}
	for _, m := range q.inbound.byID.all() {
		if all == nil {
			all = map[uint16]msgstore.Inbound{}
		}
		all[m.pid] = msgstore.Inbound{ID: m.id}
	}
	return all, nil
}

// deleteInbound deletes all inbound packet identifiers and returns their number: the next client
// has published elsewhere since, has lost its state, or is another one.
func (q *Queue) deleteInbound() (n int, err error) {
	q.lock()
	all, err := q.allInbound()
	q.mu.Unlock()
	if len(all) == 0 {
		return 0, err
	}
	return len(all), q.commitAndWait(context.Background(), func(b *msgstore.Batch) error {
		for pid, in := range all {
			q.m.destinations.closeList(in.ID, b)
			b.DeleteInbound(q.id, pid)
		}
		q.inbound = inbound{}
		return nil
	})
}
