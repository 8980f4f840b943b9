package queue

import (
	"cmp"
	"errors"

	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// arrival is one message at the entrance of a queue. enqueue takes it through three steps:
//
//   - checkDelivery recognizes a repeated ticket, and a queue that has ended or is moving.
//   - acceptMessage applies the permissions, the expiry and the limits, and counts a message that it drops.
//   - placeEntry puts the entry into the window, into the memory of the backlog, or only on the disk.
//
// The caller has locked Queue.mu. Most messages for clean sessions skip this type, so a new rule also needs a condition in
// Queue.isPlain, unless it applies only to stored or offline queues.
type arrival struct {
	q   *Queue
	d   Delivery // a pointer would move the caller's value to the heap
	qos byte     // with which the client gets the message
}

// enqueue decides about the message, and puts it into the queue. The entry is nil if the queue is done with the message or
// has refused it.
func (in *arrival) enqueue(tx *txn.Tx) (*entry, error) {
	q, d, qos := in.q, &in.d, in.qos
	if err := q.checkDelivery(d); err != nil {
		return nil, err
	}
	d.Stamp = cmp.Or(d.Stamp, q.move.stamp)
	if d.HasSources {
		q.move.hasSources = true
	}
	isAccepted, err := in.acceptMessage()
	if !d.Ticket.IsZero() && (err == nil || errors.Is(err, ErrFull)) {
		q.ledger.add(d.Ticket)
	}
	if !isAccepted {
		return nil, err
	}
	q.eviction.noteArrival(d.Message.Topic)
	e := q.acceptEntry(d, qos)
	if tx == nil || !q.stored || qos == 0 {
		e.entryOrigin, e.owned = q.originFor(d), d.Owned && q.att != nil && !q.stored
		q.noteExpiry(e)
		in.placeEntry(e)
		if qos > 0 {
			q.recordLag()
		}
		return e, nil
	}
	if d.Ticket.IsZero() {
		tx.Issuer().Observe(q.ledger.seen.Latest())
		d.Ticket = tx.Issue(q.sessionID())
	}
	e.entryOrigin, e.seq = q.originFor(d), q.ledger.add(d.Ticket)
	q.doubtIfReoffered(e)
	in.placeEntry(e)
	q.addStored(e)
	if in.refusesForDisk() {
		q.m.full.add(q)
	}
	return e, nil
}

// acceptEntry returns the entry for a message that the queue keeps. The caller has locked q.mu, and sets the origin.
func (q *Queue) acceptEntry(d *Delivery, qos byte) *entry {
	if q.m.cfg.Tracer != nil {
		q.m.cfg.Tracer.OnAccepted(q.sessionID(), d.Message)
	}
	e := q.newEntry()
	e.msg, e.size = d.Message, int32(d.Message.Size())
	e.qos, e.retain = qos, d.Retain
	e.ready = true
	return e
}

// acceptMessage checks the message against the state and the limits of the queue. If it is not accepted and there is no error, the queue
// is done with it. For example, it has expired, or the client is offline and the message is not kept for it.
func (in *arrival) acceptMessage() (isAccepted bool, _ error) {
	q, d := in.q, &in.d
	switch {
	case d.IsReceived:
		return false, nil
	case d.isJob():
		return in.acceptJob(), nil
	case d.Group != "" && (!q.isReceiving() || q.backlog.blocked.isForbidden(d.Message.Topic, d.Group, d.Filter)):
		return false, ErrNoSession
	case d.Group != "" && q.isWithheld(d.subject()):
		q.m.withheld.Inc()
		return false, ErrNoSession
	case q.att == nil && (in.qos == 0 || q.m.cfg.Settings.IsOnlineOnly(d.Message.Topic)):
		q.m.unhandled.Inc()
		q.reportLoss(loss.Offline, d.Message)
		return false, nil
	case q.isExcluded(d): // not a loss: the subscription excludes the topic
		q.m.withheld.Inc()
		return false, nil
	case q.isArrivalWithheld(d):
		q.m.withheld.Inc()
		q.reportWithheld(d.Message)
		return false, nil
	case d.Message.IsImmediate && q.att == nil, d.Message.Expires != 0 && d.Message.Expired(q.m.clock().Millis()):
		q.reportDrop(loss.Expired, d.Message)
		return false, nil
	}
	q.m.messagesIn.Inc()
	switch hasRoom, err := in.admitMessage(); {
	case hasRoom || err != nil:
		return hasRoom, err
	case q.opts.IsObserver:
		q.drops.sinceMove.Add(1)
		return false, nil
	case d.Group != "": // another member may accept it
	case !q.mayRead(d.Message.Topic):
		q.reportLoss(loss.NotAuthorized, d.Message)
	default:
		q.reportLoss(loss.QueueFull, d.Message)
	}
	return false, ErrFull
}

// admitMessage reports whether the limits of the queue admit the message. A full lifo queue drops its oldest messages for it.
//
// The publisher of a message for which mustKeep holds may have its acknowledgement already. So only a limit that the user has set can
// drop such a message, and only if the limits do not refuse publishers instead.
func (in *arrival) admitMessage() (bool, error) {
	q, d, m := in.q, &in.d, in.d.Message
	q.updateOfflineLimits()
	if q.backlog.blocked.isForbidden(m.Topic, d.Group, d.Filter) {
		return in.qos == 0 || in.admitBlocked(), nil
	}
	isStored, mustKeep := q.stored && in.qos > 0, q.mustKeep(m, in.qos)
	if !mustKeep && !in.hasRoomOnNode(isStored) {
		return false, nil
	}
	mayExceed := in.dropExpired()
	if !mustKeep && !isStored && q.opts.HasAutoOnline {
		return in.admitUnstored(), nil
	}
	mustNotDrop := mustKeep && q.isRefusing()
	isAtRefusingLimit := mustNotDrop && in.isAtLimit(0)
	isFull := isAtRefusingLimit || mustKeep && q.lacksDiskRoom()
	if isFull && d.Group == "" && !q.mayRead(m.Topic) { // its publisher was not refused
		return false, nil
	}
	if in.qos > 0 && mayExceed || mustNotDrop {
		in.admitBeyondLimits()
		return true, nil
	}
	limit := q.messageLimit()
	full := limit >= 0 && q.countUnblocked() >= limit
	if full && !q.windowLoaded && q.backlog.onDisk > 0 { // messages in flight before a restart do not count, so load them
		if err := q.loadHead(); err != nil {
			return false, err
		}
		full = q.countUnblocked() >= limit
	}
	if hasRoom, isDecided := in.admitByPermissions(full); isDecided {
		return hasRoom, nil
	}
	if full && (limit == 0 || !q.backlog.order.dropOldest(q)) {
		return false, nil
	}
	return in.admitBytes(), nil
}

// hasRoomOnNode applies the memory budget and the room on the disks to a message whose publisher could not be refused for them.
func (in *arrival) hasRoomOnNode(isStored bool) bool {
	q := in.q
	if isStored {
		return !q.lacksDiskRoom()
	}
	if q.isTooLarge(in.d.Message.Size()) {
		q.m.droppedMemory.Inc()
		return false
	}
	return true
}

// admitBytes drops the oldest messages of a lifo queue until the limits in bytes admit the message, and
// reports whether they do.
func (in *arrival) admitBytes() bool {
	q := in.q
	if q.att != nil {
		return q.stored && in.qos > 0 || in.freeMemory()
	}
	return !q.stored || in.admitToDisk(true)
}

// admitToDisk counts the message against MaxOfflineBytes, and reports whether that limit admits it.
func (in *arrival) admitToDisk(mayDropOldest bool) bool {
	q := in.q
	if q.opts.MaxOfflineBytes <= 0 {
		return true
	}
	for in.checkDiskLimit() {
		q.m.reportByteLimit(q.sessionID(), "max_offline_bytes")
		if !mayDropOldest || !q.backlog.order.dropOldest(q) {
			return false
		}
	}
	q.backlog.diskBytes += int64(in.d.Message.Size())
	return true
}

// admitBlocked is admitMessage for a forbidden message. Blocked messages are counted apart from the others, so that they
// leave room for the topics that the client may read.
func (in *arrival) admitBlocked() bool {
	q := in.q
	h, o := q.backlog.blocked, q.opts
	if !q.stored {
		hasCount := o.MaxOnline < 0 || h.len() < o.MaxOnline
		hasBytes := o.MaxOnlineBytes <= 0 || int64(h.memory.bytes) < o.MaxOnlineBytes
		return hasCount && hasBytes
	}
	limit := q.offlineLimit()
	isBelowLimit := limit < 0 || h.len() < limit
	return isBelowLimit && !q.lacksDiskRoom() && in.admitToDisk(false)
}

// freeMemory drops the oldest messages of a clean lifo queue until it is below MaxOnlineBytes, and reports whether the message
// may enter. Only a limit that the user has set drops a message for which mustKeep holds.
func (in *arrival) freeMemory() bool {
	q := in.q
	for q.isMemoryFull() {
		mayDropAny := q.isAtOnlineBytes() && !q.opts.HasAutoOnlineBytes
		if !mayDropAny && q.mustKeep(in.d.Message, in.qos) {
			return true
		}
		if q.isOverBudget() {
			q.m.droppedMemory.Inc()
		} else {
			q.m.reportByteLimit(q.sessionID(), "max_online_bytes")
		}
		memory := &q.backlog.memory
		mayDropOldest := mayDropAny || memory.Len() > 0 && !q.mustKeep(memory.Front().msg, memory.Front().qos)
		if q.stored || !mayDropOldest || !q.backlog.order.dropOldest(q) {
			return false
		}
	}
	return true
}

// checkDiskLimit reports whether the messages on disk have reached MaxOfflineBytes. It reads their
// size from the store if that is not known.
func (in *arrival) checkDiskLimit() bool {
	q := in.q
	if q.backlog.diskBytes == 0 {
		on, err := q.m.cfg.Store.Queue(q.id)
		q.m.logCommit(err)
		q.backlog.diskBytes = on.Bytes
	}
	return q.backlog.diskBytes >= q.opts.MaxOfflineBytes
}

// placeEntry puts an accepted entry into the backlog in memory, from which the connection pulls it. A stored message
// may stay on disk instead, and in a fifo queue it enters the window at once if no message is before it.
func (in *arrival) placeEntry(e *entry) {
	q := in.q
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
