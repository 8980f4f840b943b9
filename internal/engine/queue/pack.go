package queue

import (
	"github.com/mqadmin/mqadmin/internal/engine/transfer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// contents are the parts of a Queue that deal with messages. They take two thirds of its memory, and are nearly empty
// while the session is offline. The queue then keeps only their packed form. Guarded by Queue.mu.
type contents struct {
	backlog  backlog
	inflight inflight
	inbound  inbound
	transfer transfer.State // sequence numbers, QoS 2 duplicates, and moves between nodes
	pending  pendingChanges
	groups   groups // shared subscriptions whose messages other members may get

	// oldSubscriptions are those of a session record that an older version has written. The next
	// record is without them, so they are stored one by one with it.
	oldSubscriptions []message.Subscription

	// Memory that is used again.
	spare       spareEntries
	groupOrigin *entryOrigin // see originFor
}

// packedContents have all that is needed to restore contents whose messages are on disk only.
type packedContents struct {
	onDisk                       int
	position, unorderedEnd       uint64
	diskBytes                    int64
	nextSeq                      uint64
	lastID, idOffset             uint16
	upperHalf, hadConnection     bool
	groupsUnread, groupsReceived bool
}

// lock locks q.mu and unpacks the contents. Code that does not need them locks q.mu directly, and so does code that
// visits all queues.
func (q *Queue) lock() {
	q.mu.Lock()
	if q.contents == nil {
		q.unpack()
	}
}

// unpack restores the contents. q.mu is held.
func (q *Queue) unpack() {
	p := &q.packed
	q.contents = &contents{
		backlog:  backlog{order: orderOf(*q.opts), onDisk: p.onDisk, position: p.position, unorderedEnd: p.unorderedEnd, diskBytes: p.diskBytes},
		inflight: inflight{lastID: p.lastID, idOffset: p.idOffset, upperHalf: p.upperHalf, pool: q.m.windows},
		transfer: transfer.Unpack(p.nextSeq, p.hadConnection),
		groups:   groups{unread: p.groupsUnread, received: p.groupsReceived},
	}
	q.inflight.setLimits(*q.opts, q.stored)
}

// packIfIdle frees the contents of an offline queue, if unpack can restore them. q.mu is held.
func (q *Queue) packIfIdle() {
	if q.contents == nil || q.att != nil || !q.isOnDiskOnly() {
		return
	}
	nextSeq, hadConnection, ok := q.transfer.Pack()
	if !ok {
		return
	}
	b, w := &q.backlog, &q.inflight
	q.packed = packedContents{
		onDisk: b.onDisk, position: b.position, unorderedEnd: b.unorderedEnd, diskBytes: b.diskBytes,
		nextSeq: nextSeq, hadConnection: hadConnection,
		lastID: w.lastID, idOffset: w.idOffset, upperHalf: w.upperHalf,
		groupsUnread: q.groups.unread, groupsReceived: q.groups.received,
	}
	q.contents = nil
}

// isOnDiskOnly reports whether the contents have no messages, and no unfinished work.
func (c *contents) isOnDiskOnly() bool {
	return c.backlog.isOnDiskOnly() && c.inflight.isUnused() && c.inbound.len() == 0 && c.pending.isEmpty() &&
		len(c.groups.waiting) == 0 && c.groups.stopRedispatch == nil && len(c.oldSubscriptions) == 0
}

// lengths are the numbers of messages in a queue.
type lengths struct{ waiting, withheld, inflight, inflightBytes, inbound int }

// readLengths counts the messages without unpacking the queue. q.mu is held.
func (q *Queue) readLengths() lengths {
	if q.contents == nil {
		return lengths{waiting: q.packed.onDisk}
	}
	w := &q.inflight
	return lengths{
		waiting: q.countWaiting(), withheld: q.transfer.CountWithheld(), inbound: q.inbound.len(),
		inflight: w.len() - w.preassigned.messages, inflightBytes: w.bytes - w.preassigned.bytes,
	}
}

// restoreLength sets the number of messages that a previous process has stored, without unpacking the queue.
func (q *Queue) restoreLength(onDisk int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.contents == nil {
		q.packed.onDisk = onDisk
	} else {
		q.backlog.onDisk = onDisk
	}
}

// hasPendingChanges reports whether changes wait to be committed. A packed queue has none. q.mu is held.
func (q *Queue) hasPendingChanges() bool { return q.contents != nil && !q.pending.isEmpty() }

// isBeingDrained reports whether the messages are moving to another node. Such a queue is never packed. q.mu is held.
func (q *Queue) isBeingDrained() bool {
	return q.contents != nil && q.transfer.Stage() == transfer.Draining
}

// readWaitingGroups returns the shared subscriptions of which the queue has messages, and whether the messages on disk
// may belong to further ones. It does not unpack the queue. q.mu is held.
func (q *Queue) readWaitingGroups() (waiting []groupKey, unread bool) {
	switch {
	case q.contents == nil:
		return nil, q.packed.groupsUnread && q.packed.onDisk > 0
	case q.countMessages() == 0:
		return nil, false
	}
	return q.groups.waiting, q.groups.unread
}
