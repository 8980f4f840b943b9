package queue

import "github.com/mqadmin/mqadmin/internal/mqtt/message"

// oldestFirst is the order of a fifo queue. Its memory has the front of the queue, so a new message is
// kept there only if none waits on disk. A full queue drops new messages.
type oldestFirst struct{}

func (oldestFirst) place(seq uint64) uint64 { return seq }

func (oldestFirst) readPage(store Store, id message.SessionID, behind uint64, limit int) ([]Stored, error) {
	return store.ReadQueue(id, behind+1, limit)
}

func (oldestFirst) next(m *entryList) *entry    { return m.Front() }
func (oldestFirst) popNext(m *entryList) *entry { return m.PopFront() }
func (oldestFirst) popLast(m *entryList) *entry { return m.PopBack() }
func (oldestFirst) dropOldest(*Queue) bool      { return false }

// addNewest sends the message at once if nothing is before it and the window has room.
func (oldestFirst) addNewest(q *Queue, e *entry) {
	b := &q.backlog
	if q.isAwaited(e) {
		b.unloadMemory() // the disk has the order of the tickets
	}
	if b.hasUnread() || b.isMemoryFull(q.m.pageSize) {
		b.addStored(e.seq)
		return
	}
	b.position = max(b.position, e.seq)
	if b.memory.Len() == 0 && !q.waitIfEarly(e) && q.inflight.reserveSlot(e) {
		// The packet identifier is written together with the message, so an online QoS 2
		// subscriber costs one write.
		e.ready = e.qos < 2
		q.inflight.assignID(e)
		q.inflight.queuePacket(e)
		return
	}
	b.memory.Push(e)
}
