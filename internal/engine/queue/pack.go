package queue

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
