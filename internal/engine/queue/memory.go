package queue

import (
	"cmp"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/budget"
)

// The memory budget of the node limits the queues in two ways. All windows share a fixed part of it, because a message in flight cannot
// be dropped later. Backlogs have no such part, and are cut down by ShedMemory when the measured memory is short.

// windowUnit is the size up to which a window may always grow. Only whole units are counted in the pool, so small windows
// never touch that shared counter.
const windowUnit = 64 << 10

// addBytes changes the size of the window.
func (w *inflight) addBytes(n int) {
	before := w.bytes / windowUnit
	w.bytes += n
	if units := w.bytes/windowUnit - before; units != 0 && w.pool != nil {
		w.pool.Add(units * windowUnit)
	}
}

// leavePool releases the share of a window whose session has ended.
func (w *inflight) leavePool() {
	if w.pool != nil {
		w.pool.Add(-w.bytes / windowUnit * windowUnit)
		w.pool = nil
	}
}

// isOverBudget reports whether the window has to wait because all windows together are too large. Such a window is not
// empty, so an acknowledgement will wake its connection.
func (w *inflight) isOverBudget() bool {
	return w.bytes >= windowUnit && w.pool != nil && w.pool.IsFull()
}

// isOverBudget reports whether the waiting messages have reached the size that ShedMemory allows. The caller has locked q.mu.
func (q *Queue) isOverBudget() bool {
	limit := q.m.maxBacklogBytes.Load()
	return limit > 0 && int64(q.backlog.memory.bytes) >= limit
}

// isTooLarge reports whether one message alone exceeds the size that ShedMemory allows. A client that has taken all earlier
// messages still gets it, until the budget is used up: other nodes go on sending then. The caller has locked q.mu.
func (q *Queue) isTooLarge(size int) bool {
	limit := q.m.maxBacklogBytes.Load()
	if limit == 0 || size <= windowUnit {
		return false
	}
	if int64(size) > limit && q.inflight.len() > 0 {
		return true
	}
	b := q.m.cfg.Budget
	return b != nil && b.Pressure() == budget.Exhausted
}

// MemoryBytes returns the size of the messages that the queues hold in memory. It is as old as the result of Waiting.
func (m *Manager) MemoryBytes() int64 { return m.countQueues().memoryBytes }

type backlogSize struct {
	q     *Queue
	bytes int64
}

// listBacklogs returns the queues that have waiting messages in memory, the largest first, and their total size.
func (m *Manager) listBacklogs() (list []backlogSize, total int64) {
	for _, q := range m.everyQueue() {
		if bytes := int64(q.measure().backlogBytes); bytes > 0 {
			list, total = append(list, backlogSize{q, bytes}), total+bytes
		}
	}
	slices.SortFunc(list, func(a, b backlogSize) int { return cmp.Compare(b.bytes, a.bytes) })
	return list, total
}

// ShedMemory implements budget.Queues. It first unloads messages that are also on disk. If that is not enough, the
// largest queues get one common limit, beyond which they drop QoS 0 and are behind. A client that keeps up is not affected.
func (m *Manager) ShedMemory(keep func(total int64) int64) (hasFreed bool) {
	list, total := m.listBacklogs()
	allowed := keep(total)
	for _, b := range list {
		if b.q.stored && total > allowed {
			freed := b.q.unloadPage()
			total, hasFreed = total-freed, hasFreed || freed > 0
		}
	}
	if hasFreed {
		list, _ = m.listBacklogs()
	}
	limit := findCommonLimit(list, allowed)
	m.maxBacklogBytes.Store(limit)
	for _, b := range list {
		if b.bytes > limit && (shedding{b.q, limit}).cutBacklog() {
			hasFreed = true
		}
	}
	if b := m.cfg.Budget; b != nil && b.Pressure() == budget.Exhausted {
		m.disconnectLargest(allowed)
	}
	return hasFreed
}

// disconnectLargest ends the clean sessions with the largest backlogs, until the others fit into allowed.
func (m *Manager) disconnectLargest(allowed int64) {
	list, total := m.listBacklogs()
	for _, b := range list {
		if total <= allowed {
			return
		}
		if !b.q.stored {
			b.q.endSlowSession()
			total -= b.bytes
		}
	}
}

// EndShedding implements budget.Queues.
func (m *Manager) EndShedding() { m.maxBacklogBytes.Store(0) }

// findCommonLimit returns the highest limit for each queue under which all of list fit into allowed. list has the largest first. For
// example, with sizes of 100, 50 and 10 and 90 allowed, the smallest queue keeps its 10, and the limit is 40.
func findCommonLimit(list []backlogSize, allowed int64) int64 {
	n := len(list)
	for n > 1 && list[n-1].bytes*int64(n) <= allowed {
		allowed -= list[n-1].bytes
		n--
	}
	return max(allowed/int64(max(n, 1)), 1)
}

// unloadPage removes the waiting messages from memory that can be read from disk again, and returns their size.
func (q *Queue) unloadPage() int64 {
	defer q.wakeConsumer()
	q.lock()
	defer q.mu.Unlock()
	before := q.backlog.memory.bytes
	q.backlog.unloadMemory()
	return int64(before - q.backlog.memory.bytes)
}

// shedding cuts the waiting messages in the memory of one queue down to a size.
type shedding struct {
	q     *Queue
	limit int64
}

// cutBacklog drops the messages that the queue would not have kept under the limit, and reports whether there were any.
// Acknowledged messages are never dropped.
func (s shedding) cutBacklog() bool {
	q := s.q
	q.lock()
	defer q.mu.Unlock()
	hasDropped := s.cutList(&q.backlog.memory, s.limit)
	if q.isBehind() {
		q.m.full.add(q)
	}
	if h := q.backlog.blocked; h != nil && s.cutList(&h.memory, s.limit-int64(q.backlog.memory.bytes)) {
		return true
	}
	return hasDropped
}

// cutList is cutBacklog for one list. The caller has locked q.mu.
func (s shedding) cutList(memory *entryList, limit int64) bool {
	count, total, older := memory.Len(), int64(memory.bytes), int64(0)
	memory.Filter(func(e *entry) bool {
		ahead := older // the size of the messages that are sent before e
		older += int64(e.size)
		if s.q.opts.LIFO {
			ahead = total - older
		}
		fits := ahead < limit && !s.q.isTooLarge(int(e.size))
		mustStay := !e.isJob() && s.q.mustKeep(e.msg, e.qos)
		if fits || e.seq != 0 || mustStay {
			return true
		}
		s.q.m.droppedMemory.Inc()
		s.q.dropEntry(e)
		return false
	})
	return memory.Len() < count
}
