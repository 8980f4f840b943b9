package queue

import (
	"cmp"
	"fmt"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/transfer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Deliver puts d into the queue of session id. It never waits for a client. done is called
// exactly once, and never under Queue.mu: with nil when the queue has the message (on disk, if the session is
// durable) or is done with it (it has expired, or is not kept for an offline client), else with
// ErrNoSession, ErrFull, ErrOffline or the error of the store. DESIGN.md lists the answers of the router to these errors.
func (m *Manager) Deliver(id message.SessionID, d Delivery, done func(error)) {
	m.DeliverAt(new(Place), id, &d, done)
}

// DeliverAt is Deliver for a caller that delivers to a session again and again: at remembers the queue. The caller may
// change d when DeliverAt has returned.
func (m *Manager) DeliverAt(at *Place, id message.SessionID, d *Delivery, done func(error)) {
	if q := m.find(id, at); q != nil {
		q.deliverToSession(d, done)
		return
	}
	m.deliverWithoutQueue(id, *d, done)
}

// deliverToSession delivers d to the session, which may have several connections.
func (q *Queue) deliverToSession(d *Delivery, done func(error)) {
	if shared := q.shared.Load(); shared != nil {
		shared.deliverMessage(*d, done)
		return
	}
	q.deliver(d, done)
}

// Deliver is Manager.Deliver for this queue only. Other connections of a shared session do
// not get the message.
func (q *Queue) Deliver(d Delivery, done func(error)) { q.deliver(&d, done) }

// deliver implements Deliver. It does not keep d.
func (q *Queue) deliver(d *Delivery, done func(error)) {
	if c := d.Copy; q.stored && c != nil { // the session has become durable: the copy is deleted once the message is on disk
		d.Copy = nil
		onStored := done
		done = func(err error) {
			if err == nil {
				c.Delete()
			}
			onStored(err)
		}
	}
	var now int64
	if d.Message.Expires != 0 {
		now = time.Now().UnixMilli()
	}
	if q.stored && d.outgoingQoS(d.QoS > d.Message.QoS && q.upgradesQoS()) > 0 {
		q.deliverStored(d, now, done)
		return
	}
	q.lock()
	e, _, err := q.receiveMessage(d, now, nil)
	a, qos := q.att, e.acceptedQoS()
	q.mu.Unlock()
	q.reportDelivery(a, qos, err, d)
	done(err)
}

func (q *Queue) upgradesQoS() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.opts.UpgradeQoS
}

// deliverStored delivers a message of QoS 1 or 2 to a durable session: it has to be on disk before done
// is called.
func (q *Queue) deliverStored(d *Delivery, now int64, done func(error)) {
	if q.m.cfg.Store.IsCongested() {
		d.Waker.BeforeWait()
	}
	var a *Attachment
	var err error
	qos, onDisk := notAccepted, false // onDisk: the store calls done
	q.commit(func(b *msgstore.Batch) func(error) {
		e, repeated, refusal := q.receiveMessage(d, now, b)
		a, qos, err = q.att, e.acceptedQoS(), refusal
		switch onDisk = repeated || e != nil && e.seq != 0; {
		case !onDisk:
			return nil
		case repeated:
			b.Dequeue(q.id, 0) // changes nothing, but done then waits for the first copy, which may not be on disk yet
			return q.failAfterRefusal(done)
		}
		return q.awaitEnqueued(e, d.Previous, done)
	})
	q.reportDelivery(a, qos, err, d)
	if !onDisk {
		done(err)
	}
}

// receiveMessage decides about d, and puts the message into the queue. With b, a message of QoS 1 or 2 is
// on disk, too. The entry is nil if the queue has not accepted the message. repeated: the queue has received
// it before. q.mu is held.
func (q *Queue) receiveMessage(d *Delivery, now int64, b *msgstore.Batch) (e *entry, repeated bool, err error) {
	if q.stored && !q.extentLoaded {
		d.Waker.BeforeWait()
		if err := q.loadExtent(); err != nil {
			return nil, false, err
		}
	}
	if d.Message.QoS == 2 && !q.closed && q.checkDuplicate(d) {
		return nil, true, nil
	}
	e, err = q.acceptMessage(d, now)
	q.saveDropCount(b)
	if e == nil {
		return nil, false, err
	}
	if b == nil || e.qos == 0 {
		q.placeEntry(e)
		q.recordDelivery(d, nil)
		return e, false, nil
	}
	e.seq = q.transfer.AssignSeqMatchedAt(d.MatchedAt)
	q.placeEntry(e)
	b.Enqueue(q.id, e.seq, e.msg, e.record())
	q.expiries.add(e.seq, e.msg)
	if d.Previous != nil {
		d.Previous.deleteMessage(b)
	}
	q.recordDelivery(d, b)
	if d.MayRepeat && d.QoS == 2 && e.msg.QoS == 2 && d.Group == "" && !e.msg.ID.IsZero() {
		q.transfer.RecordEarly(transfer.KeyOf(e.msg.ID, "", ""), e.seq)
	}
	return e, false, nil
}

// notAccepted stands for the QoS of a message that got no entry.
const notAccepted = -1

// acceptedQoS returns the QoS of e, which may be nil, for use after Queue.mu: by then the entry may be freed.
func (e *entry) acceptedQoS() int {
	if e == nil {
		return notAccepted
	}
	return int(e.qos)
}

// reportDelivery wakes connection a for a message that was accepted with qos. Without a connection it reports that the
// message is stored. It also reports a message that exceeded a limit.
func (q *Queue) reportDelivery(a *Attachment, qos int, err error, d *Delivery) {
	switch {
	case qos != notAccepted && a != nil:
		d.Waker.Wake(a.consumer)
	case qos != notAccepted && q.m.cfg.OnStored != nil:
		q.m.cfg.OnStored(q.sessionID(), d.Message, byte(qos))
	case err == ErrFull && q.m.cfg.OnDropped != nil: //nolint:errorlint // acceptMessage returns it unwrapped
		q.m.cfg.OnDropped(q.sessionID(), d.Message, d.QoS, loss.QueueFull.String())
	}
}

// acceptMessage checks d against the limits of the queue and returns its entry. Neither
// entry nor error means that the message is done with: it has expired or is denied, or the client is
// offline and the message is not kept for it. q.mu is held.
func (q *Queue) acceptMessage(d *Delivery, now int64) (*entry, error) {
	if q.closed {
		return nil, q.m.refuseDelivery(q.sessionID(), d)
	}
	qos, online := d.outgoingQoS(q.opts.UpgradeQoS), q.att != nil
	if d.RefuseIfOffline && (!online || q.m.isStopping.Load()) {
		return nil, ErrOffline
	}
	if !online {
		if qos == 0 || q.m.cfg.OnlineOnlyTopic != nil && q.m.cfg.OnlineOnlyTopic(d.Message.Topic) {
			q.m.unhandled.Inc()
			if d.Group != "" {
				return nil, ErrNoSession // another member may be online
			}
			q.reportLoss(loss.Offline, d.Message)
			return nil, nil
		}
	}
	if q.backlog.blocked.isDiscarded(d.Group, d.Message.Topic) { // not a loss: the subscription excludes the topic
		q.m.withheld.Inc()
		return nil, nil
	}
	if err := q.refuseForGroup(d); err != nil {
		return nil, err
	}
	if d.Message.Expired(now) {
		q.m.expired.Inc()
		q.reportDrop(loss.Expired, d.Message)
		if d.Copy != nil {
			d.Copy.Delete()
		}
		return nil, nil
	}
	q.m.messagesIn.Inc()
	if hasRoom, err := q.admitMessage(d, qos); err != nil {
		return nil, err
	} else if !hasRoom && q.opts.IsObserver {
		q.drops.sinceMove.Add(1)
		return nil, nil
	} else if !hasRoom {
		q.countDrop()
		if d.Group == "" { // else another member may accept it
			q.reportLoss(loss.QueueFull, d.Message)
		}
		return nil, ErrFull
	}
	if q.m.cfg.OnAccepted != nil {
		q.m.cfg.OnAccepted(q.sessionID(), d.Message)
	}
	q.groups.addWaiting(d.Group, d.Filter)
	e := q.newEntry()
	e.msg, e.size, e.qos, e.retain, e.ready, e.owned = d.Message, int32(d.Message.Size()), qos, d.Retain, true, d.Owned && online && !q.stored
	e.entryOrigin = q.originFor(d)
	return e, nil
}

// countWaiting returns the number of messages that were not sent. q.mu is held.
func (q *Queue) countWaiting() int { return q.inflight.preassigned.messages + q.backlog.len() }

// placeEntry puts an accepted entry into the backlog in memory, from which the connection pulls it. A stored message
// may stay on disk instead, and in a fifo queue it enters the window at once if no message is before it. q.mu is held.
func (q *Queue) placeEntry(e *entry) {
	switch {
	case q.blockIfForbidden(e):
	case e.seq == 0:
		q.backlog.memory.Push(e)
	case q.att == nil:
		q.backlog.addStored(e.seq)
	default:
		q.backlog.order.addNewest(q, e)
	}
}

// awaitEnqueued returns the callback for the batch that stores e. If the packet identifier of e is not in
// the batch, it may be on its way to disk in a later one, which then decides when e may be sent.
func (q *Queue) awaitEnqueued(e *entry, previous *PreviousPlace, done func(error)) func(error) {
	identified := e.pid != 0
	return func(err error) {
		q.lock()
		a := q.att
		switch {
		case err != nil:
			q.revertEnqueue(e, previous)
		case identified && !e.ready:
			e.ready = true
		case !q.backlog.hasUnread():
			a = nil // the connection did not have to wait for this batch
		}
		if e.seq+1 == q.transfer.NextSeq() { // otherwise the callback of a later message follows
			q.packIfIdle()
		}
		q.mu.Unlock()
		a.wake()
		if err != nil && previous != nil {
			go q.returnMessage(previous, func() { done(err) }) // a callback of the store must not wait for the store
			return
		}
		done(err)
	}
}

// errRefusedMeanwhile is the result of a batch that relies on an earlier message, which the store may have refused.
var errRefusedMeanwhile = fmt.Errorf("%w: it has refused an earlier message", msgstore.ErrUnavailable)

// failAfterRefusal returns a callback that passes an error to done if the store refuses a message of the queue from now on.
// q.mu is held.
func (q *Queue) failAfterRefusal(done func(error)) func(error) {
	before := q.refusals
	return func(err error) {
		if err == nil && q.countRefusals() != before {
			err = errRefusedMeanwhile
		}
		done(err)
	}
}

func (q *Queue) countRefusals() uint32 {
	q.lock()
	defer q.mu.Unlock()
	return q.refusals
}

// revertEnqueue removes a message from the queue that the store has refused. The refused batch may be on disk
// nevertheless, so the next batch undoes all of it. q.mu is held.
func (q *Queue) revertEnqueue(e *entry, previous *PreviousPlace) {
	q.m.storeErrors.Inc()
	q.refusals++
	// A message that is withheld or deleted has already left the backlog and the window.
	if !q.transfer.RemoveWithheld(e.seq) && !q.backlog.isDeleted(e.seq) {
		q.removeUnsent(e)
	}
	q.deleteStored(e.seq)
	if previous != nil {
		q.pending.corrections = append(q.pending.corrections, previous.restoreMessage)
	}
	q.revokeDelivery(e)
	q.m.refusals.Add(1) // after the record is gone; see confirmRecord
	q.hasUnsavedKeys = true
}

// removeUnsent removes a stored message from the window or the backlog, unless it was sent. A connection may have read
// the message from the disk into another entry, which has the same sequence number. q.mu is held.
func (q *Queue) removeUnsent(e *entry) {
	if e.pid == 0 {
		e = cmp.Or(q.inflight.entriesBySeq()[e.seq], e)
	}
	if e.pid != 0 {
		if e.state < entrySent {
			q.inflight.removeEntry(e)
		}
		return
	}
	before := q.backlog.memory.Len()
	q.backlog.memory.Filter(func(o *entry) bool { return o.seq != e.seq })
	if q.backlog.memory.Len() == before {
		q.backlog.uncountStored()
		q.backlog.layoutVersion++
	}
}

// Waiting returns the number of messages that were not sent.
func (q *Queue) Waiting() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.readLengths().waiting
}
