// Package queue stores and sends the messages of a session. Each session has one Queue, which holds the waiting messages, the in-flight
// messages with their packet identifiers, and the identifiers of the QoS 2 messages that the client is publishing. The queue of a
// durable session is kept in the message store, and only its first messages are in memory. The queue of a clean session is never written
// to disk.
//
// A message for the client takes these steps:
//
//	Manager.Deliver, Enqueue   the router or a group hands it over      deliver.go
//	arrival.enqueue            limits and permissions decide about it   arrival.go
//	backlog                    it waits, in memory or on disk           backlog.go
//	Attachment.Pull            it enters the window, and is sent        pull.go, inflight.go
//	Attachment.Puback, ...     the client acknowledges it               ack.go
//
// The package does not depend on connections or on Raft. A connection attaches as a Consumer and pulls packets. Expired sessions are
// reported to Cluster and Observer, and wills that are due to Wills. DESIGN.md has a map of all files.
package queue

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Errors of this package.
var (
	// ErrNoSession: this node has no queue of the session that takes messages. For a QoS 0 message of a shared group
	// also: the client cannot receive it now, so another member has to be tried.
	ErrNoSession = errors.New("no such session on this node")
	// ErrFull: a limit of the queue has dropped the message, and the queue has counted that.
	ErrFull = errors.New("queue is full")
	// ErrEarly: the message would overtake one that the queue has not received.
	ErrEarly = errors.New("an earlier message is missing")
	// ErrRepeated: the queue has received the ticket before.
	ErrRepeated = errors.New("the queue has received the message before")
	// ErrClosed: the queue has been deleted or its manager closed.
	ErrClosed = errors.New("queue is closed")
	// ErrDetached: the queue belongs to another connection, or to none.
	ErrDetached = errors.New("connection is no longer attached to the queue")
	// ErrNotOwner: the session does not belong to the node that asks for its queue.
	ErrNotOwner = errors.New("the requesting node no longer owns the session")
	// ErrUnknownPacketID: the client acknowledged a packet identifier that is not in flight.
	ErrUnknownPacketID = errors.New("packet identifier is not in use")
	// ErrWrongAck: the client acknowledged a message with a packet that belongs to
	// another QoS, or to another step of the flow.
	ErrWrongAck = errors.New("acknowledgement does not match the QoS or the state of the message")
)

// Queue has the messages of one session. It has three main parts: the backlog waits to be sent, inflight (the window) has packet
// identifiers and is not completely acknowledged, and inbound has the identifiers of the QoS 2 messages from the client. The methods of
// Queue take the locks, move messages between the parts, and order the writes to the disk. They may be called from any goroutine.
//
// Invariants, whenever mu is free:
//   - Each accepted message is in exactly one place: in the window, in a list in memory, or only on disk.
//   - In a stored queue, every message of QoS 1 or 2 has a sequence number, and is in the store or in the writeLog.
//   - A queue with a connection is unpacked: att != nil implies contents != nil.
//   - A closed queue writes no further entries, because a new session may use the same name in the store.
type Queue struct {
	m  *Manager
	id message.SessionID
	// stored says that the queue is kept in the message store. It never changes, so it may be read without mu. A session that becomes
	// durable gets a new Queue.
	stored bool
	// meanSize is about the mean size of the stored messages that wait; see recordSize. mu guards it.
	meanSize float32
	// shared is nil unless the session has had several connections at once (allow_multiple_sessions). It is set once, under mu. Most of the
	// package can ignore it, because each further connection has a Queue of its own.
	shared atomic.Pointer[sharedSession]

	// The locks are taken in this order.
	subscriptionsMu sync.Mutex // orders changes of the stored subscriptions
	mu              sync.Mutex // guards the fields below

	// Messages.
	*contents // nil while they are packed; see lock
	// packed is valid only while contents is nil.
	packed packedContents

	ledger   ledger
	move     move
	expiries expiryIndex
	expiring *expiring // nil while no message has an expiry
	eviction *eviction // nil unless the queue has been full while offline

	// The session.
	epoch  message.Epoch // of its registration
	expiry uint32        // seconds; 0: the session ends with its connection
	closed bool          // the session has ended here
	// isEndPostponed says that the queue is closed, but stays in the table until its jobs can be read; see deleteQueue.
	isEndPostponed bool
	// A stored queue reads its state when it is first needed. extentLoaded says that this has happened for the ledger and for
	// backlog.onDisk, windowLoaded for inflight, and inboundLoaded for inbound. Each flag is set once, and stays set.
	extentLoaded  bool
	windowLoaded  bool
	inboundLoaded bool
	// resetPending says that the client has yet to learn that its messages in flight were reset; see BeginReset.
	resetPending bool
	// isSuperseded says that another node has shown that the client has connected there later. The present connection may then add no
	// further QoS 2 message; see HasAccepted. The next Attach clears it.
	isSuperseded bool

	unregistered latch.Latch         // closed once the queue has left the manager's table
	subs         storedSubscriptions // copy of its subscriptions in the message store
	startedAt    int64               // Unix nanoseconds
	drops        dropCounter
	divergence   divergence

	// The connection.
	att *Attachment // nil while the session is offline
	// opts may be shared with other queues, so it is replaced and never modified.
	opts *Options

	absence    absence     // time without a connection
	retryTimer *time.Timer // sends unacknowledged packets again
}

// contents are the parts of a Queue that hold messages. Their methods move messages between these parts, and know neither the session
// nor the store.
//
// The contents take two thirds of a queue's memory, and are nearly empty while the session is offline. The queue then frees them, and
// keeps only a few numbers in packedContents. Guarded by Queue.mu.
type contents struct {
	backlog   backlog
	inflight  inflight
	inbound   inbound
	writes    writeLog
	jobs      jobs
	positions map[unstoredID]uint64 // see listUnstored

	// Memory that is used again.
	spare       spareEntries
	groupOrigin *entryOrigin // see originFor
}

// countWaiting returns the number of messages that were not sent.
func (c *contents) countWaiting() int { return c.inflight.preassigned.messages + c.backlog.len() }

// countUnblocked returns the number of waiting messages that count against MaxOnline and MaxOffline.
func (c *contents) countUnblocked() int { return c.countWaiting() - c.backlog.blocked.len() }

// updateStored stores the packet identifier and the state of an entry, unless it is only in memory.
func (c *contents) updateStored(e *entry) {
	if e.seq != 0 {
		c.writes.add(writeOf(e, false))
	}
}

// deleteStored deletes an entry from the disk, unless it is only in memory.
func (c *contents) deleteStored(seq uint64) {
	if seq != 0 {
		c.writes.add(write{Stored: Stored{Seq: seq}})
		c.backlog.blocked.remove(seq)
		delete(c.jobs.stored, seq)
	}
}

// takeUnstored removes the messages that are only in memory and for which take returns true. take has to report each loss, and to finish
// each job.
func (c *contents) takeUnstored(take func(*entry) bool) {
	for _, e := range c.inflight.entries() {
		if e.seq == 0 && take(e) {
			c.inflight.removeEntry(e)
		}
	}
	keep := func(e *entry) bool { return e.seq != 0 || !take(e) }
	if h := c.backlog.blocked; h != nil {
		h.memory.Filter(keep)
	}
	c.backlog.memory.Filter(keep)
}

// takeStored deletes the messages of a page for which take returns true. take gets the entry in the window if the message is in flight,
// and otherwise a temporary one. It has the same duties as in takeUnstored.
func (c *contents) takeStored(page []Stored, take func(*entry) bool) {
	window := c.inflight.entriesBySeq()
	for _, s := range page {
		e := window[s.Seq]
		if e == nil {
			e = entryOf(s)
		}
		if take(e) {
			c.removeStored(s.Seq, window)
		}
	}
}

// removeStored deletes a stored message, wherever it is. window is a result of inflight.entriesBySeq.
func (c *contents) removeStored(seq uint64, window map[uint64]*entry) {
	if e := window[seq]; e != nil {
		c.inflight.removeEntry(e)
	} else {
		c.backlog.removeStored(seq)
	}
	c.backlog.diskBytes = 0
	c.deleteStored(seq)
}

// unloadWindow removes the messages in flight from memory, as the session may have had an
// earlier connection on this node. They stay on disk.
func (c *contents) unloadWindow() {
	if c.inflight.len() == 0 {
		return
	}
	for _, e := range c.inflight.byID.all() {
		c.inflight.removeEntry(e)
		if e.seq != 0 {
			c.backlog.addStored(e.seq)
		}
	}
	c.backlog.rewind()
}

// revokePreassigned removes the packet identifiers of messages that were never sent: they
// wait on disk again.
func (c *contents) revokePreassigned() {
	for _, e := range c.inflight.removePreassigned() {
		c.backlog.addStored(e.seq)
		c.updateStored(e)
	}
}

// trim implements Attachment.Trim.
func (c *contents) trim() {
	c.backlog.memory.Trim()
	c.inbound.byID.trim()
	c.inflight.byID.trim()
	c.inflight.toSend.Trim()
	if c.inflight.len()+c.backlog.len() == 0 {
		c.positions = nil
	}
	c.writes.list.Trim()
	c.spare.release()
}

// packedContents are the numbers from which unpack restores the contents of an offline queue whose messages are only on disk. Each field
// is a copy of the field with that name in backlog or inflight, and mayHaveJobs is jobs.isUnread.
type packedContents struct {
	onDisk           int
	position         uint64
	diskBytes        int64
	lastID, idOffset uint16
	upperHalf        bool
	mayHaveJobs      bool
}

// lock locks q.mu and unpacks the contents. Code that does not need them locks q.mu directly, and so does code that
// visits all queues.
func (q *Queue) lock() {
	q.mu.Lock()
	if q.contents == nil {
		q.unpack()
	}
}

// unpack restores the contents. The caller has locked q.mu.
func (q *Queue) unpack() {
	p := &q.packed
	q.contents = &contents{
		backlog:  backlog{order: orderOf(*q.opts), onDisk: p.onDisk, position: p.position, diskBytes: p.diskBytes},
		inflight: inflight{lastID: p.lastID, idOffset: p.idOffset, upperHalf: p.upperHalf, pool: q.m.windows},
		jobs:     jobs{isUnread: p.mayHaveJobs},
	}
	q.inflight.setLimits(*q.opts, q.stored)
}

// packIfIdle frees the contents of an offline queue, if unpack can restore them. The caller has locked q.mu.
func (q *Queue) packIfIdle() {
	if q.contents == nil || q.att != nil || !q.isOnDiskOnly() {
		return
	}
	b, w := &q.backlog, &q.inflight
	q.packed = packedContents{
		onDisk: b.onDisk, position: b.position, diskBytes: b.diskBytes,

		lastID: w.lastID, idOffset: w.idOffset, upperHalf: w.upperHalf,
		mayHaveJobs: q.jobs.isUnread,
	}
	q.contents = nil
}

// isOnDiskOnly reports whether the contents have no messages, and no unfinished work.
func (c *contents) isOnDiskOnly() bool {
	return c.backlog.isOnDiskOnly() && c.inflight.isUnused() && c.inbound.len() == 0 && c.writes.list.Len() == 0 &&
		len(c.jobs.stored)+len(c.jobs.finished) == 0
}

// lengths are the numbers and sizes of the messages in a queue.
type lengths struct {
	waiting, inflight, inflightBytes, inbound int
	// backlogBytes and windowBytes are the sizes of the messages in memory. The window includes the preassigned ones.
	backlogBytes, windowBytes int
}

// measure is readLengths for a caller that has not locked q.mu.
func (q *Queue) measure() lengths {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.readLengths()
}

// readLengths counts the messages without unpacking the queue. The caller has locked q.mu.
func (q *Queue) readLengths() lengths {
	if q.contents == nil {
		return lengths{waiting: q.packed.onDisk}
	}
	w := &q.inflight
	n := lengths{
		waiting: q.countWaiting(), inbound: q.inbound.len(),
		inflight: w.len() - w.preassigned.messages - w.retired, inflightBytes: w.bytes - w.preassigned.bytes,
		backlogBytes: q.backlog.memory.bytes, windowBytes: w.bytes,
	}
	if h := q.backlog.blocked; h != nil {
		n.backlogBytes += h.memory.bytes
	}
	return n
}
