package queue

import (
	"errors"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// Deliver puts d into the queue of session id. It never waits for a client. done is called once: with nil when the queue has
// the message (on disk, if the session is durable) or is done with it, and otherwise with an error as for Enqueue.
func (m *Manager) Deliver(id message.SessionID, d Delivery, done func(error)) {
	m.DeliverAt(new(Place), id, &d, done)
}

// DeliverAt is Deliver for a caller that delivers to a session again and again: at remembers the queue. The caller may change d
// when DeliverAt has returned.
func (m *Manager) DeliverAt(at *Place, id message.SessionID, d *Delivery, done func(error)) {
	if q := m.find(id, at); q != nil {
		q.deliverAlone(d, true, done)
		return
	}
	done(m.refuseDelivery(id, d))
}

// Deliver is Manager.Deliver for this queue only. Other connections of a shared session do not get the message.
func (q *Queue) Deliver(d Delivery, done func(error)) { q.deliverAlone(&d, false, done) }

// DeliverUnstored is Deliver for a message that stays in memory in any case.
func (m *Manager) DeliverUnstored(id message.SessionID, d *Delivery) error {
	if q := m.Get(id); q != nil {
		return q.deliverToSession(nil, d)
	}
	return m.refuseDelivery(id, d)
}

// Enqueue is Deliver as a part of a transaction. The caller has checked that the store admits new messages. After ErrFull and
// ErrRepeated, the queue is done with the message. Any other error means that nothing has changed.
func (m *Manager) Enqueue(tx *txn.Tx, at *Place, id message.SessionID, d *Delivery) error {
	q := m.find(id, at)
	needsDisk := m.cfg.Store != nil && !d.Clean
	if q == nil || needsDisk && !q.stored {
		return ErrNoSession
	}
	return q.deliverToSession(tx, d)
}

// deliverAlone delivers d in a transaction of its own, if it needs one.
func (q *Queue) deliverAlone(d *Delivery, toSession bool, done func(error)) {
	deliver := func(tx *txn.Tx) error {
		if toSession {
			return q.deliverToSession(tx, d)
		}
		return q.deliver(tx, d)
	}
	if !q.stored || q.findOutgoingQoS(d) == 0 {
		done(deliver(nil))
		return
	}
	txns := q.m.cfg.Txns
	err := txns.Admit()
	if err == nil {
		txns.AwaitRoom(d.Waker)
		tx := txns.Begin(d.Waker)
		if err = deliver(tx); err == nil {
			tx.Answer(func(err error, _ wake.Waker) { done(err) })
		}
		tx.Commit()
	}
	if err != nil {
		done(err)
	}
}

// findOutgoingQoS needs the lock only for a message that might be upgraded.
func (q *Queue) findOutgoingQoS(d *Delivery) byte {
	if d.QoS <= d.Message.QoS {
		return d.QoS
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return d.outgoingQoS(q.opts)
}

// refuseDelivery returns the error for a session without a queue. While the node shuts down that is ErrClosed.
func (m *Manager) refuseDelivery(id message.SessionID, d *Delivery) error {
	if m.closed.Load() {
		return ErrClosed
	}
	switch {
	case d.Group != "":
	case d.Clean:
		m.cfg.Losses.Add(loss.Loss{Reason: loss.SessionEnded, Client: id, Topic: d.Message.Topic, Message: d.Message})
	case d.Message.QoS == 0: // the session is moving, and no outbox keeps the message
		m.cfg.Losses.Add(loss.Loss{Reason: loss.Offline, Client: id, Topic: d.Message.Topic, Message: d.Message})
	}
	return ErrNoSession
}

// deliverToSession delivers d to the session, which may have several connections.
func (q *Queue) deliverToSession(tx *txn.Tx, d *Delivery) error {
	shared := q.shared.Load()
	if shared == nil {
		return q.deliver(tx, d)
	}
	q.lock()
	err := q.checkDelivery(d)
	q.mu.Unlock()
	if err == nil {
		err = shared.deliverMessage(tx, *d)
	}
	if err == nil || errors.Is(err, ErrFull) {
		q.recordTicket(tx, d.Ticket)
	}
	return err
}

// recordTicket records a ticket whose entry is in the queue of another connection.
func (q *Queue) recordTicket(tx *txn.Tx, t ticket.Ticket) {
	q.lock()
	defer q.mu.Unlock()
	if !t.IsZero() && q.prepareChange() == nil {
		q.ledger.add(t)
		q.save(tx)
	}
}

// deliver puts d into this queue. With a nil tx the message is not stored. It does not keep d.
func (q *Queue) deliver(tx *txn.Tx, d *Delivery) error {
	q.lock()
	qos := d.outgoingQoS(q.opts)
	if tx == nil && q.isPlain(d) {
		q.enqueuePlain(d, qos)
		consumer := q.att.consumer
		q.mu.Unlock()
		d.Waker.Wake(consumer)
		return nil
	}
	var in arrival // a composite literal would copy d twice
	in.q, in.qos = q, qos
	in.d = *d
	e, err := in.enqueue(tx)
	a, isAccepted := q.att, e != nil
	mustWait := isAccepted && !e.ready // the batch will wake the connection
	if tx != nil {
		q.save(tx)
	}
	q.mu.Unlock()
	switch {
	case mustWait:
	case isAccepted && a != nil && tx != nil:
		tx.Wake(a.consumer)
	case isAccepted && a != nil:
		d.Waker.Wake(a.consumer)
	case isAccepted:
		q.m.cfg.Observer.OnStored(q.sessionID(), d.Message, qos)
	case err == ErrFull && d.Group == "": //nolint:errorlint // it is not wrapped
		q.m.cfg.Observer.OnDropped(q.sessionID(), d.Message, d.QoS, loss.QueueFull.String())
	}
	return err
}

// checkDelivery returns an error unless d is a new message that the queue can decide about. The caller has locked q.mu.
func (q *Queue) checkDelivery(d *Delivery) error {
	if q.closed || q.isBeingDrained() {
		return q.m.refuseDelivery(q.sessionID(), d)
	}
	if err := q.loadExtent(); err != nil || d.Ticket.IsZero() {
		return err
	}
	switch q.ledger.seen.Judge(d.Ticket.ID, d.Follows) {
	case ticket.Repeated:
		delete(q.findReoffered(), d.Ticket.ID)
		return ErrRepeated
	case ticket.Early:
		return ErrEarly
	default:
		return nil
	}
}

// Waiting returns the number of messages that were not sent.
func (q *Queue) Waiting() int { return q.measure().waiting }
