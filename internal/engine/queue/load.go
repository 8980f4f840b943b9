package queue

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"
)

// loadExtent reads once how many messages the queue has on disk, and which tickets it has seen. q.mu is held.
func (q *Queue) loadExtent() error {
	if q.extentLoaded || !q.stored {
		return nil
	}
	on, err := q.m.cfg.Store.Queue(q.id)
	if err == nil {
		q.ledger, err = readLedger(q.m.cfg.Store, q.id, on.First)
	}
	if err != nil {
		return fmt.Errorf("could not read the queue of session %s: %w", q.id, err)
	}
	q.extentLoaded, q.backlog.onDisk = true, on.Messages
	return nil
}

// loadInbound reads once the packet identifiers of the QoS 2 messages that the client was publishing. q.mu is held.
func (q *Queue) loadInbound() error {
	if q.inboundLoaded || !q.stored {
		return nil
	}
	ids, err := q.m.cfg.Store.Inbound(q.id)
	if err != nil {
		return fmt.Errorf("reading inbound packet identifiers: %w", err)
	}
	for pid, in := range ids {
		q.inbound.restoreID(pid, in, false)
	}
	q.inboundLoaded = true
	return nil
}

// prepareChange returns an error unless the stored messages can be changed. q.mu is held.
func (q *Queue) prepareChange() error {
	switch {
	case q.closed:
		return ErrClosed
	case q.isBeingDrained():
		return ErrMoving
	}
	return q.loadExtent()
}

// loadHead reads the state that a connection needs first: the messages in flight in both
// directions when the process ended. q.mu is held.
func (q *Queue) loadHead() error {
	if err := errors.Join(q.loadExtent(), q.loadInbound()); err != nil || q.windowLoaded || !q.stored {
		return err
	}
	if q.backlog.onDisk > 0 {
		if err := q.loadInFlight(); err != nil {
			return err
		}
	}
	q.windowLoaded = true
	return nil
}

// loadInFlight reads the messages that have packet identifiers, wherever they are in the queue. q.mu
// is held.
func (q *Queue) loadInFlight() error {
	var seqs []uint64
	uses := map[uint16]int{}
	err := q.m.cfg.Store.InFlight(q.id, func(pid uint16, seq uint64) {
		uses[pid]++
		q.inflight.reserveID(pid)
		seqs = append(seqs, seq)
	})
	if err != nil {
		return fmt.Errorf("could not read the messages in flight: %w", err)
	}
	list, err := q.readMessages(seqs)
	for _, s := range list {
		if isRelease(s.Message) && uses[s.Entry.PacketID] > 1 {
			uses[s.Entry.PacketID]--
			q.dropRelease(s)
			continue
		}
		if s.Entry.PacketID != 0 && q.inflight.byID.find(s.Entry.PacketID) == nil { // else it waits, see placeStored
			q.backlog.uncountStored()
			q.inflight.addEntry(entryOf(s))
		}
	}
	return err
}

// readPage reads the next messages from disk for a, and reports whether there were any. Only
// the goroutine that calls Pull may call it.
func (q *Queue) readPage(a *Attachment) bool {
	q.lock()
	defer q.mu.Unlock()
	b := &q.backlog
	if q.att != a || b.memory.Len() > 0 {
		return false
	}
	page, err := q.readStored(b.order, b.position, q.m.pageSize)
	if err != nil {
		q.m.logCommit(err)
		time.AfterFunc(readRetryPause, a.wake) // nothing else may wake the connection
		return false
	}
	if len(page) == 0 { // a merge may have deleted surplus messages
		b.onDisk, b.surplus = b.blocked.countSkipped(), surplus{}
	}
	q.placePage(page, q.inflight.entriesBySeq())
	return len(page) > 0
}

// readRetryPause is the pause after which a failed read is repeated.
const readRetryPause = time.Second

// placePage moves messages that were read from disk into memory, except for those in skip. q.mu is held.
func (q *Queue) placePage(page []Stored, skip map[uint64]*entry) {
	b := &q.backlog
	for _, s := range page {
		b.position = b.order.place(s.Seq)
		switch {
		case skip[s.Seq] != nil || b.blocked.isSkipped(s.Seq):
		case isRelease(s.Message) && (s.Entry.PacketID == 0 || q.inflight.byID.find(s.Entry.PacketID) != nil):
			q.dropRelease(s)
		case b.blocked.remove(s.Seq): // the surplus does not include it
			q.placeStored(s)
		case s.Entry.PacketID == 0 && b.surplus.excludeNext(s.Seq):
			q.dropEntry(entryOf(s))
		default:
			q.placeStored(s)
		}
	}
	slices.SortFunc(b.memory.All(), func(x, y *entry) int { return cmp.Compare(x.seq, y.seq) })
}

// placeStored puts a message that was read from disk into the window or the backlog in memory.
// q.mu is held.
func (q *Queue) placeStored(s Stored) {
	e := entryOf(s)
	q.backlog.uncountStored()
	if q.blockStored(e) {
		return
	}
	if q.inflight.byID.find(e.pid) != nil { // a late import whose identifier is in use: both halves are
		e.pid, e.state = 0, entryUnsent
	}
	if e.pid == 0 {
		q.backlog.memory.Push(e)
		return
	}
	q.inflight.addEntry(e)
	q.inflight.queuePacket(e)
}

// readMessages reads the messages at some places, which are in ascending order. Messages that are
// gone are missing from the result.
func (q *Queue) readMessages(seqs []uint64) (list []Stored, err error) {
	for len(seqs) > 0 {
		page, err := q.readStored(oldestFirst{}, seqs[0]-1, min(len(seqs), q.m.pageSize))
		if err != nil {
			return nil, err
		}
		if len(page) == 0 {
			break
		}
		for _, s := range page {
			if _, wanted := slices.BinarySearch(seqs, s.Seq); wanted {
				list = append(list, s)
			}
		}
		read, _ := slices.BinarySearch(seqs, page[len(page)-1].Seq+1)
		seqs = seqs[read:]
	}
	return list, nil
}
