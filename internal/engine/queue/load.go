package queue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/transfer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// loadExtent reads once how many messages the queue has on disk, and which sequence numbers
// follow. q.mu is held.
func (q *Queue) loadExtent() error {
	if q.extentLoaded || !q.stored {
		return nil
	}
	first, next, n, err := q.m.cfg.Store.Bounds(q.id)
	if err != nil {
		return fmt.Errorf("could not read the start and end positions of a queue from the message store: %w", err)
	}
	var firstImported, lastImported uint64
	if n > 0 && first < transfer.OwnBase { // an import was interrupted by a restart
		var last []Stored
		if last, err = q.m.cfg.Store.ReadQueueBelow(q.id, transfer.OwnBase, 1); len(last) > 0 {
			firstImported, lastImported = first, last[0].Seq
		}
	}
	q.transfer.RestoreSequence(next, firstImported, lastImported)
	if err := errors.Join(err, q.loadKeys(), q.loadUnconfirmed()); err != nil {
		return err
	}
	q.extentLoaded, q.backlog.onDisk = true, n-q.transfer.CountWithheld()
	return nil
}

// loadHead reads the state that a connection needs first: the messages in flight in both
// directions when the process ended. q.mu is held.
func (q *Queue) loadHead() error {
	if err := q.loadExtent(); err != nil || q.windowLoaded || !q.stored {
		return err
	}
	ids, err := q.m.cfg.Store.Inbound(q.id)
	if err != nil {
		return fmt.Errorf("reading inbound packet identifiers: %w", err)
	}
	for pid, in := range ids {
		q.inbound.restoreID(pid, in)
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
		if q.transfer.Stage() != transfer.Importing || seq < transfer.OwnBase { // else imported messages have to be sent before it
			seqs = append(seqs, seq)
		}
	})
	if err != nil {
		return fmt.Errorf("could not read the messages in flight: %w", err)
	}
	list, err := q.readMessages(seqs)
	for _, s := range list {
		if isRelease(s.Message) && uses[s.Entry.PacketID] > 1 && !q.transfer.IsWithheld(s.Seq) {
			uses[s.Entry.PacketID]--
			q.dropRelease(s)
			continue
		}
		if q.inflight.byID.find(s.Entry.PacketID) == nil && !q.transfer.IsWithheld(s.Seq) { // else it waits, see placeStored
			q.backlog.uncountStored()
			q.backlog.skipUntilSynced(s.Seq)
			q.inflight.addEntry(entryOf(s))
		}
	}
	return err
}

// readPage reads the next messages from disk for a, and reports whether there were any. Only
// the goroutine that calls Pull may call it.
func (q *Queue) readPage(a *Attachment) bool {
	q.lock()
	order, position, version := q.backlog.order, q.backlog.position, q.backlog.layoutVersion
	ordered := position >= q.backlog.unorderedEnd && q.backlog.importEnded == nil
	var skip map[uint64]*entry // messages in the window; those that left it earlier are deleted on disk after flush
	if !ordered {
		skip = q.inflight.entriesBySeq()
	}
	q.mu.Unlock()

	var page []Stored
	var err error
	if !ordered {
		err = q.flush(context.Background())
	}
	if err == nil {
		page, err = order.readPage(q, position)
	}
	if err != nil {
		q.m.logCommit(fmt.Errorf("reading a queue: %w", err))
		time.AfterFunc(saveRetryPause, a.wake) // nothing else may wake the connection
		return false
	}
	q.lock()
	defer q.mu.Unlock()
	switch {
	case q.att != a || q.backlog.memory.Len() > 0:
		return false
	case q.backlog.layoutVersion != version:
		return true
	}
	q.placePage(page, skip)
	return len(page) > 0
}

// placePage moves messages that were read from disk into memory, except for those in skip. q.mu is held.
func (q *Queue) placePage(page []Stored, skip map[uint64]*entry) {
	b := &q.backlog
	for _, s := range page {
		b.position = b.order.place(s.Seq)
		switch {
		case skip[s.Seq] != nil || q.transfer.IsWithheld(s.Seq) || b.blocked.isSkipped(s.Seq):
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
	if q.backlog.memory.Len() > 0 { // waiting messages before it may be read again
		q.backlog.skipUntilSynced(e.seq)
	}
	q.inflight.addEntry(e)
	q.inflight.queuePacket(e)
}

// readMessages reads the messages at some places, which are in ascending order. Messages that are
// gone are missing from the result.
func (q *Queue) readMessages(seqs []uint64) (list []Stored, err error) {
	for len(seqs) > 0 {
		page, err := q.m.cfg.Store.ReadQueue(q.id, seqs[0], min(len(seqs), q.m.pageSize))
		if err != nil {
			return nil, fmt.Errorf("reading messages of %s: %w", q.id, err)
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

// eachStored calls fn for the messages on disk from a sequence number on, until fn returns
// false.
func (q *Queue) eachStored(from uint64, fn func(Stored) bool) error {
	return q.m.readPages(q.id, from, func(page []Stored) (more bool, err error) {
		for _, s := range page {
			if !fn(s) {
				return false, nil
			}
		}
		return true, nil
	})
}

// eachPage calls fn with each page of the queue, after all earlier batches are on disk.
func (q *Queue) eachPage(fn func([]Stored) error) error {
	if err := q.flush(context.Background()); err != nil {
		return err
	}
	return q.m.readPages(q.id, 0, func(page []Stored) (more bool, err error) { return true, fn(page) })
}

// readPages calls fn with the pages of a queue on disk from a sequence number on, until fn returns false
// or an error.
func (m *Manager) readPages(id message.SessionID, from uint64, fn func([]Stored) (more bool, err error)) error {
	for {
		page, err := m.cfg.Store.ReadQueue(id, from, m.pageSize)
		if err != nil {
			return fmt.Errorf("could not read the queue of session %s: %w", id, err)
		}
		if len(page) == 0 {
			return nil
		}
		if more, err := fn(page); !more || err != nil {
			return err
		}
		from = page[len(page)-1].Seq + 1
	}
}
