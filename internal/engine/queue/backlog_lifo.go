package queue

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// newestFirst is the order of a lifo queue. Its memory has the end of the queue, so a new message is
// always kept there. A full queue drops its oldest message.
type newestFirst struct{}

func (newestFirst) place(seq uint64) uint64 { return ^seq }

func (newestFirst) readPage(store Store, id message.SessionID, behind uint64, limit int) ([]Stored, error) {
	page, err := store.ReadQueueBelow(id, ^behind, limit)
	slices.Reverse(page)
	return page, err
}

func (newestFirst) next(m *entryList) *entry    { return m.Back() }
func (newestFirst) popNext(m *entryList) *entry { return m.PopBack() }
func (newestFirst) popLast(m *entryList) *entry { return m.PopFront() }

// addNewest moves the oldest messages from memory to disk when there are too many.
func (o newestFirst) addNewest(q *Queue, e *entry) {
	b := &q.backlog
	if b.onDisk == 0 {
		b.position = o.place(e.seq)
	}
	for b.memory.Len() > 0 && b.isMemoryFull(q.m.pageSize) && b.memory.Front().seq != 0 {
		b.addStored(b.memory.PopFront().seq)
	}
	b.memory.Push(e)
}

func (o newestFirst) dropOldest(q *Queue) bool {
	var e *entry
	b := &q.backlog
	switch {
	case b.onDisk > 0:
		e = o.findOldest(q)
		if e == nil {
			return false
		}
		b.onDisk--
		if b.surplus.count > 0 { // e is one of them: the oldest message that is left takes its place
			b.surplus.keep, b.surplus.end = b.onDisk-b.blocked.len(), q.ledger.endSeq()
		}
		b.diskBytes = max(b.diskBytes-int64(e.size), 0)
		b.searchFrom = e.seq + 1
	case b.memory.Len() > 0:
		e = b.memory.PopFront()
	default:
		return false
	}
	q.dropEntry(e)
	return true
}

// findOldest returns the oldest waiting message on disk, or nil. It skips a message whose packet identifier the client may hold
// until PUBREL. The caller has locked q.mu.
func (newestFirst) findOldest(q *Queue) *entry {
	window := q.inflight.entriesBySeq()
	for _, e := range q.backlog.memory.All() {
		window[e.seq] = e
	}
	var found *Stored
	err := q.newLister().eachEntry(q.backlog.searchFrom, len(window)+1, func(s Stored) bool {
		if window[s.Seq] == nil && (s.Entry.QoS < 2 || s.Entry.PacketID == 0) {
			found = &s
		}
		return found == nil
	})
	if found != nil {
		err = q.loadMessage(found, nil)
	}
	q.m.logCommit(err)
	if found == nil || err != nil {
		return nil
	}
	return entryOf(*found)
}
