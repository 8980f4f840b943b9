package queue

import (
	"errors"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Delivery is one message for one session.
type Delivery struct {
	Message *message.Message
	// QoS is the granted one of the subscription. The queue lowers it to that of the message
	// unless Options.UpgradeQoS is set.
	QoS byte
	// Retain is the flag of the outgoing PUBLISH.
	Retain          bool
	SubscriptionIDs []uint32
	// Group and Filter are the shared subscription that chose the session;
	// empty for its own subscriptions.
	Group, Filter string
	// Job is set for a message that the group has dispatched. The queue accepts it regardless of its limits, and reports its end to
	// Groups.
	Job msgstore.Job
	// Ticket is zero for a new message, which gets its ticket from the queue. See ticket.Set.Judge for Follows.
	Ticket  ticket.Ticket
	Follows ticket.ID
	// Stamp is the stamp of the first registration whose node may have received the message. 0 stands for the present registration. The
	// message is in doubt while that node's queue is missing; see move.
	Stamp uint64
	// HasSources: former owners of the session may still have older messages.
	HasSources bool
	// IsReceived says that the session has already had the message under another ticket or without one. The queue only records the ticket.
	IsReceived bool
	// MustReturn: the job would overtake an older one of its topic, so the queue records the ticket and returns the job to its group.
	MustReturn bool
	// IsOfferInDoubt: an earlier offer of the entry may have arrived, so its sender could not take it back.
	IsOfferInDoubt bool
	// Clean marks a clean session. No other node has its queue, so a message for a session
	// that has ended counts as lost.
	Clean bool
	// Owned says that nothing but this queue refers to the message once Deliver has returned. The queue then releases the message when the
	// client has it, so that its memory can be used again; see message.Memory.
	Owned bool
	// Waker wakes the connection of the session. It is used only until Deliver returns.
	Waker wake.Waker
}

// outgoingQoS returns the QoS with which the client gets the message.
func (d *Delivery) outgoingQoS(o *Options) byte {
	if o.UpgradeQoS && !slices.Contains(d.SubscriptionIDs, o.ExemptID) {
		return d.QoS
	}
	return min(d.QoS, d.Message.QoS)
}

// Out is one packet for the client: a PUBLISH, or a PUBREL if Pubrel is set.
type Out struct {
	Pubrel   bool
	Dup      bool // the client may have the message already; after a restart perhaps it was never sent
	QoS      byte
	Retain   bool
	PacketID uint16 // 0 with QoS 0
	// IsJob: a shared group has dispatched the message. Attempt is the number that the client is told, or 0.
	IsJob   bool
	owned   bool // see Delivery.Owned
	Attempt uint32
	// Recalls is the latest result of RecallTopic at the time at which a job is sent.
	Recalls uint32
	// IsCopy and CopiedAt are those of msgstore.Job. IsByTopic says that the job was accepted under the policy by_topic.
	IsCopy, IsByTopic bool
	CopiedAt          ticket.Time
	// ReceivedAt is msgstore.Job.FirstReceived, or 0 unless IsJob is set.
	ReceivedAt ticket.Time
	// Message is nil with Pubrel.
	Message         *message.Message
	SubscriptionIDs []uint32
}

// Release is called when the packet is encoded, and nothing refers to Message any more. Without it the
// collector frees the message.
func (o *Out) Release() {
	if o.owned {
		o.Message.Release()
	}
}

func (d *Delivery) isJob() bool { return d.Job.Since != 0 }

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

// Most messages take a short way into their queue: the session is clean and online, its client may read everything, and no limit is
// near. All other messages go through arrival.

// isPlain reports whether none of the rules of arrival applies to d. The caller has locked q.mu.
func (q *Queue) isPlain(d *Delivery) bool {
	if q.stored || q.att == nil || q.closed || q.isBeingDrained() {
		return false
	}
	queueHasRules := q.backlog.blocked != nil || q.att.screen != nil || q.expiring != nil || q.eviction != nil
	hasOrigin := d.Group != "" || d.isJob() || !d.Ticket.IsZero() || d.IsReceived || d.HasSources
	if queueHasRules || hasOrigin || d.Message.Expires != 0 || q.isMemoryFull() {
		return false
	}
	isBelowCount := q.opts.MaxOnline < 0 || q.countWaiting()+1 < q.opts.MaxOnline
	return isBelowCount && d.Message.Size() <= windowUnit // see isTooLarge
}

// enqueuePlain is arrival.enqueue for a delivery of which isPlain holds. The caller has locked q.mu.
func (q *Queue) enqueuePlain(d *Delivery, qos byte) {
	q.m.messagesIn.Inc()
	e := q.acceptEntry(d, qos)
	e.entryOrigin, e.owned = q.originFor(d), d.Owned
	q.backlog.memory.Push(e)
	if qos > 0 {
		q.recordLag()
	}
}

// FindUnstored returns the queue of a session if that keeps its messages only in memory, and otherwise nil. at is as for DeliverAt.
func (m *Manager) FindUnstored(at *Place, id message.SessionID) *Queue {
	if q := m.find(id, at); q != nil && !q.stored {
		return q
	}
	return nil
}

// DeliverUnstored is Manager.DeliverUnstored for a result of FindUnstored.
func (q *Queue) DeliverUnstored(d *Delivery) error { return q.deliverToSession(nil, d) }
