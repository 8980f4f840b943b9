package queue

import (
	"log/slog"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// admitMessage reports whether the limits of the queue admit d. A full lifo queue drops its oldest
// messages for it. q.mu is held.
func (q *Queue) admitMessage(d *Delivery, qos byte) (bool, error) {
	m := d.Message
	if q.backlog.blocked.isForbidden(m.Topic, d.Group, d.Filter) {
		return qos == 0 || q.admitBlocked(m), nil
	}
	if (!q.stored || qos == 0) && q.isTooLarge(m.Size()) {
		q.m.droppedMemory.Inc()
		return false, nil
	}
	limit := q.opts.MaxOffline
	if q.att != nil {
		limit = q.opts.MaxOnline
	}
	full := limit >= 0 && q.countUnblocked() >= limit
	if full && !q.windowLoaded && q.backlog.onDisk > 0 { // messages in flight before a restart do not count, so load them
		if err := q.loadHead(); err != nil {
			return false, err
		}
		full = q.countUnblocked() >= limit
	}
	if full && (limit == 0 || !q.backlog.order.dropOldest(q)) {
		return false, nil
	}
	return q.admitBytes(m, qos), nil
}

// admitBytes drops the oldest messages of a lifo queue until the limits in bytes admit m, and
// reports whether they do. q.mu is held.
func (q *Queue) admitBytes(m *message.Message, qos byte) bool {
	switch {
	case q.att != nil:
		return q.stored && qos > 0 || !q.isMemoryFull() || q.freeMemory()
	case !q.stored || q.opts.MaxOfflineBytes <= 0:
		return true
	}
	for q.checkDiskLimit() {
		q.m.reportByteLimit(q.sessionID(), "max_offline_bytes")
		if !q.backlog.order.dropOldest(q) {
			return false
		}
	}
	q.backlog.diskBytes += int64(m.Size())
	return true
}

// freeMemory drops the oldest messages of a clean lifo queue until it is below MaxOnlineBytes, and reports whether
// it is. q.mu is held.
func (q *Queue) freeMemory() bool {
	for q.isMemoryFull() {
		if q.isOverBudget() {
			q.m.droppedMemory.Inc()
		} else {
			q.m.reportByteLimit(q.sessionID(), "max_online_bytes")
		}
		if q.stored || !q.backlog.order.dropOldest(q) {
			return false
		}
	}
	return true
}

// isMemoryFull reports whether the messages in memory have reached MaxOnlineBytes or the memory budget. q.mu is held.
func (q *Queue) isMemoryFull() bool {
	return q.opts.MaxOnlineBytes > 0 && int64(q.backlog.memory.bytes+q.inflight.bytes) >= q.opts.MaxOnlineBytes || q.isOverBudget()
}

// checkDiskLimit reports whether the messages on disk have reached MaxOfflineBytes. It reads their
// size from the store if that is not known. q.mu is held.
func (q *Queue) checkDiskLimit() bool {
	if q.backlog.diskBytes == 0 {
		on, err := q.m.cfg.Store.Queue(q.id)
		if err != nil {
			q.m.logCommit(err)
		}
		q.backlog.diskBytes = on.Bytes
	}
	return q.backlog.diskBytes >= q.opts.MaxOfflineBytes
}

// reportByteLimit counts a message that is dropped for a limit in bytes, and logs one such
// message per minute.
func (m *Manager) reportByteLimit(id message.SessionID, setting string) {
	m.droppedBytes.Inc()
	now := time.Now().Unix()
	if last := m.lastByteWarning.Load(); now-last >= 60 && m.lastByteWarning.CompareAndSwap(last, now) {
		m.log.Warn("dropping messages because a client's queue has reached its size limit in bytes", slog.Any("client", id), slog.String("setting", setting))
	}
}

// HasRoom reports whether the queue of an online client stays within half of each limit with all messages of list.
// It is for callers that can wait with them, and leaves the other half to messages that cannot. An empty queue has
// room for one message of any size.
func (q *Queue) HasRoom(list ...*message.Packed) bool {
	q.lock()
	defer q.mu.Unlock()
	if limit := q.opts.MaxOnline; limit >= 0 && q.countUnblocked()+len(list) > limit-limit/2 {
		return false
	}
	added := 0
	for _, m := range list {
		if q.isTooLarge(m.Size()) && q.inflight.len() > 0 { // an acknowledgement will follow
			return false
		}
		added += m.Size()
	}
	fits := func(held int, limit int64) bool {
		return limit <= 0 || held == 0 && len(list) == 1 || int64(held+added) <= limit/2
	}
	waiting := q.backlog.memory.bytes
	return fits(waiting+q.inflight.bytes, q.opts.MaxOnlineBytes) && fits(waiting, q.m.maxBacklogBytes.Load()) && fits(waiting, maxPacedBytes)
}

// maxPacedBytes is a further limit of HasRoom. A longer backlog would not make a client faster, and the memory budget might
// have to drop it.
const maxPacedBytes = 4 << 20

// isOnlineWithRoom reports whether the queue has a connection, and admits d without dropping a message.
func (q *Queue) isOnlineWithRoom(d *Delivery) bool {
	q.lock()
	defer q.mu.Unlock()
	waitsOnDisk := q.stored && d.outgoingQoS(q.opts.UpgradeQoS) > 0
	if q.backlog.blocked.isDenied(d.Group, d.Message.Topic) {
		return false
	}
	return q.att != nil && (q.opts.MaxOnline < 0 || q.countUnblocked() < q.opts.MaxOnline) && (waitsOnDisk || !q.isMemoryFull())
}

// applyMaxOnline applies max_online_messages to the messages that arrived while the session
// was offline: a fifo queue keeps the oldest, a lifo queue the newest. q.mu is held.
func (q *Queue) applyMaxOnline() {
	b := &q.backlog
	over := b.len() - b.blocked.len() - q.opts.MaxOnline
	if q.opts.OverrideMaxOnline || q.opts.MaxOnline < 0 || over <= 0 {
		return
	}
	if !q.stored {
		for range over {
			q.dropEntry(b.order.popLast(&b.memory))
		}
		return
	}
	b.onDisk -= over
	b.surplus = surplus{count: b.surplus.count + over, keep: b.onDisk - b.blocked.len(), end: q.ledger.endSeq()}
}

// dropEntry drops a waiting message that exceeds a limit. q.mu is held.
func (q *Queue) dropEntry(e *entry) {
	q.countDrop()
	q.discardEntry(e, loss.QueueFull)
}

// discardEntry deletes a message that is not in the backlog any more, and reports it. q.mu is held.
func (q *Queue) discardEntry(e *entry, why loss.Reason) {
	e.state = entryRemoved
	q.finishJob(e, JobDropped)
	if e.seq != 0 {
		q.deleteStored(e.seq)
	}
	q.reportDrop(why, e.msg)
}
