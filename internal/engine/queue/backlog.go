package queue

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// backlog has the messages that wait to be sent. Those that are sent next are in memory. The queue of a durable session has all its
// messages of QoS 1 and 2 on disk as well, and the rest of them only there:
//
//	oldestFirst   next ▶ memory │ position … disk
//	newestFirst   disk … position │ memory ◀ next
//
// For example, a fifo queue has stored the messages 1 to 1,000. The messages 1 to 20 are in flight, and 21 to 256 are in memory. Then
// position is 256, and onDisk is 744. When the client disconnects, unloadMemory sets position to 20 and onDisk to 980.
//
// The backlog keeps no list of the messages on disk, so its size does not depend on their number. Guarded by Queue.mu.
type backlog struct {
	order order
	// memory has the stored entries in the order of their sequence numbers, and the entries that are only in memory.
	memory entryList
	// onDisk is the number of waiting messages that are only on disk. It includes blocked ones, and excludes surplus.count.
	onDisk int
	// position is the place (see order) behind which the next page begins. Invariant: every message that is only on disk has a later place,
	// unless readers skip it because it is blocked. The position may be too early, because placePage ignores the messages that are in
	// flight.
	position uint64

	searchFrom uint64 // sequence number at which findOldest begins; 0 until a lifo queue has dropped a message
	surplus    surplus
	blocked    *blocked // nil unless the connection is restricted, or a former one has left blocked messages
	// diskBytes is the size of the messages on disk while the session is offline, for MaxOfflineBytes. 0 means that it is not known, and
	// checkDiskLimit then asks the store. Code that cannot keep it exact sets it to 0.
	diskBytes int64
}

// order is the order in which the messages of a queue are sent (queue_type).
type order interface {
	// place maps a sequence number to a position in this order, so that a message with a lower place is always sent earlier.
	place(seq uint64) uint64
	// readPage reads the messages behind a place, in this order.
	readPage(store Store, id message.SessionID, behind uint64, limit int) ([]Stored, error)
	// next returns the message of a list that is sent next. popNext removes it, popLast the one that is
	// sent last.
	next(*entryList) *entry
	popNext(*entryList) *entry
	popLast(*entryList) *entry
	// addNewest adds a new message of an online session, which is also on disk. The caller has locked q.mu.
	addNewest(q *Queue, e *entry)
	// dropOldest drops a message of a full queue for a new one. It returns false if the new one has to
	// be dropped. The caller has locked q.mu.
	dropOldest(q *Queue) bool
}

func orderOf(o Options) order {
	if o.LIFO {
		return newestFirst{}
	}
	return oldestFirst{}
}

// isOnDiskOnly reports whether the counts and positions are the whole state.
func (b *backlog) isOnDiskOnly() bool {
	return b.memory.Len() == 0 && b.searchFrom == 0 && b.surplus.count == 0 && b.blocked == nil
}

// len returns the number of waiting messages.
func (b *backlog) len() int { return b.memory.Len() + b.onDisk + len(b.blocked.listUnstored()) }

// hasUnread reports whether the disk has to be read for further messages.
func (b *backlog) hasUnread() bool { return b.onDisk > b.blocked.countSkipped() || b.surplus.count > 0 }

// isMemoryFull reports whether further messages have to stay on disk.
func (b *backlog) isMemoryFull(pageSize int) bool {
	return b.memory.Len() >= pageSize || b.memory.bytes >= msgstore.PageBytes
}

// addStored adds a message that waits only on disk, and moves the position back so that it will be read. Every message that goes to the
// disk after the start passes through it, except for blocked ones.
func (b *backlog) addStored(seq uint64) {
	b.onDisk++
	if seq < b.surplus.end { // it was within the limit, and will be read again
		b.surplus.keep++
	}
	b.position, b.searchFrom = min(b.position, b.order.place(seq)-1), min(b.searchFrom, seq)
}

// unloadMemory removes stored messages from memory; they stay on disk.
func (b *backlog) unloadMemory() {
	b.memory.Filter(func(e *entry) bool {
		if e.seq != 0 {
			b.addStored(e.seq)
		}
		return e.seq == 0
	})
}

// insertStored adds a message on disk that may precede others that have been read. These are read again.
func (b *backlog) insertStored(seq uint64) {
	if b.order.place(seq) <= b.position {
		b.unloadMemory()
	}
	b.addStored(seq)
}

// removeStored removes a waiting message from the counts. If it was within max_online_messages, a surplus message takes its place.
func (b *backlog) removeStored(seq uint64) {
	b.unloadMemory()
	if !b.blocked.remove(seq) && b.surplus.count > 0 && seq < b.surplus.end {
		b.surplus.count--
	} else {
		b.uncountStored()
	}
}

// rewind makes readers begin again. They skip the messages that are in flight.
func (b *backlog) rewind() { b.position = 0 }

// uncountStored removes a message on disk from the counts.
func (b *backlog) uncountStored() { b.onDisk = max(b.onDisk-1, 0) }

// surplus are the messages on disk that exceeded max_online_messages when the client connected. Deleting them at once could delay
// CONNACK for long, so they leave the counts at once, and are dropped when they are read.
//
// For example, a fifo queue has 1,500 waiting messages, and the limit is 1,000. Then keep is 1,000 and count is 500. The reader passes
// the next 1,000 messages on, drops the following 500, and passes on all from end on.
type surplus struct {
	count int    // number of messages to drop
	keep  int    // number of messages below end that are read first and stay
	end   uint64 // sequence number of the first message that arrived later
}

// excludeNext counts the message that is read next, and returns true if it exceeds the limit.
func (s *surplus) excludeNext(seq uint64) bool {
	switch {
	case s.count == 0 || seq >= s.end:
		return false
	case s.keep > 0:
		s.keep--
		return false
	}
	s.count--
	return true
}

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
