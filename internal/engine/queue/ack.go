package queue

import (
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// Puback completes a QoS 1 message. It returns ErrUnknownPacketID if no message with the
// identifier is in flight, and ErrWrongAck if that message has another QoS.
func (a *Attachment) Puback(pid uint16) error {
	return a.acknowledge(pid, func(e *entry) bool { return e.qos == 1 }, fate.Acknowledged, packet.Success)
}

// Reject is Puback with a reason code of 0x80 or above.
func (a *Attachment) Reject(pid uint16, code packet.Reason) error {
	return a.acknowledge(pid, func(e *entry) bool { return e.qos == 1 }, fate.Rejected, code)
}

// Pubcomp completes a QoS 2 message.
func (a *Attachment) Pubcomp(pid uint16) error {
	return a.acknowledge(pid, func(e *entry) bool { return e.state == entryReceived }, fate.Acknowledged, packet.Success)
}

// Pubrec answers a QoS 2 message with PUBREL; in a durable session PUBREL waits until PUBREC
// is on disk. With a code of 0x80 or above it completes the message [MQTT-4.3.3-4].
func (a *Attachment) Pubrec(pid uint16, code packet.Reason) error {
	event := fate.None
	if code.Failed() {
		event = fate.Rejected
	}
	return a.acknowledge(pid, func(e *entry) bool { return e.qos == 2 }, event, code)
}

// acknowledge finds the message with identifier pid, checks it with fits, and completes it
// or records its PUBREC. It does not wait for the disk: the next Pull commits the change.
func (a *Attachment) acknowledge(pid uint16, fits func(*entry) bool, event fate.Event, code packet.Reason) (err error) {
	q := a.q
	q.lock()
	switch e := q.inflight.byID.find(pid); {
	case q.att != a:
		err = ErrDetached
	case e == nil || e.state < entrySent:
		err = ErrUnknownPacketID
	case !fits(e):
		err = ErrWrongAck
	case q.asksToSetAside(e, code):
		q.setAside(e)
	case event != fate.None && q.mayEndElsewhere(e):
		q.postponeEnd(e)
	case event != fate.None:
		q.inflight.recordProgress(e)
		e.recordAnswer(code)
		q.finishJob(e, event)
		q.completeEntry(e)
	default:
		q.inflight.recordProgress(e)
		e.recordAnswer(code)
		q.recordPubrec(e)
	}
	q.mu.Unlock()
	if err == nil {
		a.consumer.Wake()
	}
	return err
}

// mayEndElsewhere reports whether a former owner that has not answered may have received the same PUBCOMP for a job. Both nodes would
// then count the job, or retry it. The caller has locked q.mu.
func (q *Queue) mayEndElsewhere(e *entry) bool {
	h := q.backlog.blocked
	return h != nil && e.isJob() && e.state == entryReceived && h.move.isInDoubt(e)
}

// postponeEnd blocks a job for which mayEndElsewhere is true, instead of finishing it. If the former owner has finished the job, the
// merge deletes it. Otherwise its PUBREL is sent once more when the doubt ends, and the next PUBCOMP finishes it. The caller has locked
// q.mu.
func (q *Queue) postponeEnd(e *entry) {
	q.blockIfForbidden(e)
	q.inflight.removeEntry(e)
	q.inflight.reserveID(e.pid)
}

// recordAnswer records the reason code and the timing of an acknowledgement, if e is a job. It must be called before the state changes.
func (e *entry) recordAnswer(code packet.Reason) {
	if !e.isJob() {
		return
	}
	if code.Failed() {
		e.code = byte(code)
	}
	if e.qos < 2 {
		return
	}
	var took time.Duration
	now := monotonic.Now()
	if e.sentAt != 0 {
		took = now.Sub(e.sentAt)
	}
	if e.state == entrySent {
		e.timing.RoundTrip, e.isReceivedHere = took, true
		e.timing.ReceiptWait, e.timing.ReceivedAt = took, now
	} else {
		e.timing.RoundTrip = min(e.timing.RoundTrip, took)
	}
}

// completeEntry removes e, which is completely acknowledged, from the window and the disk.
// The caller has locked q.mu.
func (q *Queue) completeEntry(e *entry) {
	q.inflight.removeEntry(e)
	if e.owned {
		e.msg.Release()
	}
	q.deleteStored(e.seq)
	q.freeEntry(e)
}

// recordPubrec records the PUBREC of e and queues PUBREL, which waits until that is on disk.
func (c *contents) recordPubrec(e *entry) {
	if e.state == entryReceived { // a repeated PUBREC: send PUBREL again
		if e.sentAt != 0 { // else it is still queued
			c.inflight.queuePacket(e)
		}
		return
	}
	e.state = entryReceived
	c.inflight.setOrder(e)
	c.inflight.queuePacket(e)
	e.ready = e.seq == 0
	c.updateStored(e)
}

// Discard completes a message that cannot be sent: it is larger than what the
// client accepts [MQTT-3.1.2-25].
func (a *Attachment) Discard(o *Out) {
	bind := func(e *entry) bool {
		if e.isJob() && o.Dup && o.QoS == 2 { // a former connection may have received it
			e.job.IsBound = true
		}
		return true
	}
	_ = a.acknowledge(o.PacketID, bind, fate.TooLarge, packet.Success) // an error means that the message is not in flight any more
}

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
