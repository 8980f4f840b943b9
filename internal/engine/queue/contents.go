package queue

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
