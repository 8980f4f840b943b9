package queue

import (
	"log/slog"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// isMemoryFull reports whether the messages in memory have reached MaxOnlineBytes or the memory budget. The caller has locked q.mu.
func (q *Queue) isMemoryFull() bool { return q.isAtOnlineBytes() || q.isOverBudget() }

func (q *Queue) isAtOnlineBytes() bool {
	return q.opts.MaxOnlineBytes > 0 && q.countMemoryBytes() >= q.opts.MaxOnlineBytes
}

func (q *Queue) countMemoryBytes() int64 { return int64(q.backlog.memory.bytes + q.inflight.bytes) }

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
	fits := func(used int, limit int64) bool {
		isOnlyMessage := used == 0 && len(list) == 1
		return limit <= 0 || isOnlyMessage || int64(used+added) <= limit/2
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
	waitsOnDisk := q.stored && d.outgoingQoS(q.opts) > 0
	if q.att == nil || q.backlog.blocked.isDenied(d.Group, d.Message.Topic) {
		return false
	}
	if !waitsOnDisk {
		return q.hasUnstoredRoom() && !q.isMemoryFull()
	}
	limit := q.onlineLimit()
	return limit < 0 || q.countUnblocked() < limit
}

// applyMaxOnline applies max_online_messages to the messages that arrived while the session
// was offline: a fifo queue keeps the oldest, a lifo queue the newest. The caller has locked q.mu.
func (q *Queue) applyMaxOnline() {
	b := &q.backlog
	countOver := func() int { return b.len() - b.blocked.len() - q.opts.MaxOnline }
	if q.opts.OverrideMaxOnline || q.opts.MaxOnline < 0 || q.opts.HasAutoOnline || q.isRefusing() {
		return
	}
	isUnfinished := q.dropExpiredWhile(func() bool { return countOver() > 0 })
	over := countOver()
	if over <= 0 || isUnfinished { // the rest of the surplus may have expired too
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

// dropEntry drops a waiting message that exceeds a limit. The caller has locked q.mu.
func (q *Queue) dropEntry(e *entry) {
	if e.isJob() { // only the limits of its group may drop it
		q.finishJob(e, fate.Unavailable)
		q.deleteStored(e.seq)
		return
	}
	q.discardEntry(e, loss.QueueFull)
}

// discardEntry deletes a message that is not in the backlog any more, and reports it. The caller has locked q.mu.
func (q *Queue) discardEntry(e *entry, why loss.Reason) {
	e.state = entryRemoved
	q.finishJob(e, fate.Deleted)
	q.deleteStored(e.seq)
	q.reportDrop(why, e.msg)
}
