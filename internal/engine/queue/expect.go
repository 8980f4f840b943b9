package queue

import (
	"maps"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// expectedSession has the deliveries for a durable session that has just moved to this node
// and whose queue is not open yet.
type expectedSession struct {
	deliveries []waitingDelivery
	// formerQueue has the messages of the session's previous stay on this node. They become
	// part of the queue that Open returns.
	formerQueue *Queue
	// isReload: the session has not moved; see reloadQueue.
	isReload bool
}

type waitingDelivery struct {
	d    Delivery
	done func(error)
}

// Expect announces that this node owns a durable session from now on and that Open will
// follow. Messages delivered before Open wait for it, in order. Expect does not block, so
// that metadata can be applied. The number of waiting messages is bounded by the publishers,
// whose acknowledgements wait as well; QoS 0 is dropped, unless upgrade_outgoing_qos makes more of it.
func (m *Manager) Expect(id message.SessionID) { m.expect(id, false) }

func (m *Manager) expect(id message.SessionID, isReload bool) {
	s := m.shardOf(id)
	s.Lock()
	defer s.Unlock()
	if e := s.expected[id]; e != nil {
		e.isReload = e.isReload && isReload
		return
	}
	if s.expected == nil {
		s.expected = map[message.SessionID]*expectedSession{}
	}
	s.expected[id] = &expectedSession{formerQueue: s.queues[id], isReload: isReload}
	delete(s.queues, id)
	m.removals.Add(1)
}

// CancelExpect revokes Expect: another node became the owner before the queue was opened.
// Waiting deliveries fail with ErrNoSession.
func (m *Manager) CancelExpect(id message.SessionID) { m.cancelExpected(id, ErrNoSession) }

func (m *Manager) cancelExpected(id message.SessionID, reason error) {
	s := m.shardOf(id)
	s.Lock()
	e := s.expected[id]
	delete(s.expected, id)
	if e != nil && e.formerQueue != nil {
		s.queues[id] = e.formerQueue
	}
	s.Unlock()
	if e == nil {
		return
	}
	for _, w := range e.deliveries {
		w.done(reason)
	}
}

// cancelAllExpected makes all waiting deliveries fail, as the manager closes.
func (m *Manager) cancelAllExpected() {
	for _, id := range m.ListExpected() {
		m.cancelExpected(id, ErrClosed)
	}
}

// ListExpected returns the sessions for which Expect was called and Open has not followed.
func (m *Manager) ListExpected() (ids []message.SessionID) {
	for i := range m.shard {
		m.shard[i].RLock()
		ids = slices.AppendSeq(ids, maps.Keys(m.shard[i].expected))
		m.shard[i].RUnlock()
	}
	return ids
}

// IsExpected reports whether Expect was called and Open has not followed.
func (m *Manager) IsExpected(id message.SessionID) bool {
	s := m.shardOf(id)
	s.RLock()
	defer s.RUnlock()
	return s.expected[id] != nil
}

// HasQueue reports whether this node has a queue of the session.
func (m *Manager) HasQueue(id message.SessionID) bool { return m.Get(id) != nil }

// findQueue returns the queue of a session, also the former one of an expected session.
func (m *Manager) findQueue(id message.SessionID) *Queue {
	s := m.shardOf(id)
	s.RLock()
	defer s.RUnlock()
	if e := s.expected[id]; e != nil && e.formerQueue != nil {
		return e.formerQueue
	}
	return s.queues[id]
}

// deliverWithoutQueue handles a delivery for a session that has no queue: it waits if the
// session is expected.
func (m *Manager) deliverWithoutQueue(id message.SessionID, d Delivery, done func(error)) {
	s := m.shardOf(id)
	s.Lock()
	q, e := s.queues[id], s.expected[id]
	kept := q == nil && e != nil && d.outgoingQoS(m.cfg.Defaults().UpgradeQoS) > 0
	if kept {
		d.Waker = wake.Waker{} // valid only until Deliver returns
		e.deliveries = append(e.deliveries, waitingDelivery{d, done})
	}
	s.Unlock()
	switch {
	case kept:
	case q != nil:
		q.deliverToSession(&d, done)
	case e != nil:
		m.unhandled.Inc()
		m.cfg.Losses.Add(loss.Loss{Reason: loss.Offline, Client: id, Topic: d.Message.Topic, Message: d.Message})
		done(nil)
	default:
		done(m.refuseDelivery(id, &d))
	}
}

// refuseDelivery returns the error for a session without a queue. While the node shuts down
// that is ErrClosed, not ErrNoSession: a durable session is still on disk.
func (m *Manager) refuseDelivery(id message.SessionID, d *Delivery) error {
	if m.closed.Load() {
		return ErrClosed
	}
	if d.Clean {
		m.cfg.Losses.Add(loss.Loss{Reason: loss.SessionEnded, Client: id, Topic: d.Message.Topic, Message: d.Message})
	}
	return ErrNoSession
}

// registerQueue enters q into the table, after the deliveries that waited for it. It returns
// false if the session has another queue already.
func (m *Manager) registerQueue(q *Queue) bool {
	s := m.shardOf(q.id)
	for {
		s.Lock()
		if _, raced := s.queues[q.id]; raced {
			s.Unlock()
			return false
		}
		e := s.expected[q.id]
		if e == nil || len(e.deliveries) == 0 {
			delete(s.expected, q.id)
			s.queues[q.id] = q
			s.Unlock()
			return true
		}
		waiting := e.deliveries
		e.deliveries = nil
		s.Unlock()
		for _, w := range waiting {
			q.Deliver(w.d, w.done)
		}
	}
}
