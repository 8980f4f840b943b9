package queue

import (
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// backlog has the messages that wait to be sent. Those that are sent next are in memory. The
// queue of a durable session has all of them on disk as well, and the rest only there:
//
//	oldestFirst  (backlog_fifo.go)   next ▶ memory │ position … disk
//	newestFirst  (backlog_lifo.go)   disk … position │ memory ◀ next
//
// Guarded by Queue.mu.
type backlog struct {
	order  order
	memory entryList // in the order of their sequence numbers
	onDisk int       // number of messages that are only on disk
	// position is the place (see order) of the last message that was read from disk, or never left the
	// memory: the next page begins behind it.
	position   uint64
	searchFrom uint64 // sequence number at which findOldest begins; 0 until a lifo queue has dropped a message
	surplus    surplus
	blocked    *blocked // nil unless the connection is restricted, or a former one has left blocked messages
	diskBytes  int64    // size of the messages on disk while the session is offline; 0 if not known
}

// order is the order in which the messages of a queue are sent (queue_type).
type order interface {
	// place returns the position of a message among all messages in this order.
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

// addStored adds a message that waits on disk only. Since the start, each way there leads through it.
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

// removeStored removes a waiting message. One that exceeded the limit takes its place.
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

// surplus are the messages on disk that exceeded max_online_messages when the client connected.
// They are dropped when they are read.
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
