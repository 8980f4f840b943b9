package queue

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// entryReader reads the stored entries of a queue, with the changes that are not durable yet. It is valid while Queue.mu is locked.
type entryReader struct {
	store    Store
	id       message.SessionID
	pageSize int
	writes   *writeLog
	// forward is the order of eachEntry and readSpan.
	forward order
}

func (q *Queue) newReader() entryReader {
	return entryReader{q.m.cfg.Store, q.id, q.m.pageSize, &q.writes, oldestFirst{}}
}

// newLister returns a reader whose eachEntry and readSpan omit large messages.
func (q *Queue) newLister() entryReader {
	r := q.newReader()
	r.forward = oldestListed{}
	return r
}

// oldestListed is oldestFirst without reading large messages.
type oldestListed struct{ oldestFirst }

func (oldestListed) readPage(store Store, id message.SessionID, behind uint64, limit int) ([]Stored, error) {
	return store.ListQueue(id, behind+1, limit)
}

// readPage returns about limit entries behind a place, in an order. None means that there are no more.
func (r entryReader) readPage(o order, behind uint64, limit int) ([]Stored, error) {
	for {
		page, err := o.readPage(r.store, r.id, behind, limit)
		if err != nil {
			return nil, fmt.Errorf("could not read the queue of session %s: %w", r.id, err)
		}
		last := uint64(math.MaxUint64)
		if len(page) > 0 {
			last = o.place(page[len(page)-1].Seq)
		}
		page = r.writes.applyTo(page, o, behind, last)
		if len(page) > 0 || last == math.MaxUint64 {
			return page[:min(len(page), limit)], nil
		}
		behind, limit = last, max(limit, r.pageSize)
	}
}

// eachEntry calls fn for the entries from a sequence number on, until fn returns false.
func (r entryReader) eachEntry(from uint64, pageSize int, fn func(Stored) bool) error {
	for behind := max(from, 1) - 1; ; {
		page, err := r.readPage(r.forward, behind, pageSize)
		if len(page) == 0 || slices.ContainsFunc(page, func(s Stored) bool { return !fn(s) }) {
			return err
		}
		behind = page[len(page)-1].Seq
	}
}

// readSpan returns about limit entries from the beginning of a span, and the part of the span that has no others.
func (r entryReader) readSpan(span ticket.Span, limit int) (list []Stored, read ticket.Span, err error) {
	read, size, last := span, 0, span.After
	err = r.eachEntry(firstSeqAfter(span.After), r.pageSize, func(s Stored) bool {
		at := s.Entry.Ticket.Time
		if at > span.Until {
			return false
		}
		size += s.Size()
		isFull := len(list) >= limit || size > msgstore.PageBytes
		if len(list) > 0 && at > last && isFull {
			read.Until = last
			return false
		}
		list, last = append(list, s), at
		return true
	})
	return list, read, err
}

// readMessages returns the messages at some places, which are in ascending order. Messages that are gone are missing from the
// result. It reads a large message only if that is not in flight. The caller has locked q.mu.
func (q *Queue) readMessages(seqs []uint64) (list []Stored, err error) {
	r, window := q.newLister(), q.inflight.entriesBySeq()
	for len(seqs) > 0 {
		page, err := r.readPage(r.forward, seqs[0]-1, min(len(seqs), r.pageSize))
		if err != nil {
			return nil, err
		}
		if len(page) == 0 {
			break
		}
		for _, s := range page {
			if _, wanted := slices.BinarySearch(seqs, s.Seq); !wanted {
				continue
			}
			if err := q.loadMessage(&s, window[s.Seq]); err != nil {
				return nil, err
			}
			list = append(list, s)
		}
		read, _ := slices.BinarySearch(seqs, page[len(page)-1].Seq+1)
		seqs = seqs[read:]
	}
	return list, nil
}

// loadMessage completes an entry whose message was omitted. inFlight is the same entry in the window, or nil. The caller has locked q.mu.
func (q *Queue) loadMessage(s *Stored, inFlight *entry) (err error) {
	switch {
	case s.Message != nil:
		return nil
	case inFlight != nil:
		s.Message = inFlight.msg
	default:
		s.Message, err = q.m.ReadMessage(s.Omitted.ID)
	}
	if s.Message == nil && err == nil {
		err = fmt.Errorf("could not read the queue of session %s: %w: message %s is missing", q.id, msgstore.ErrCorrupt, s.Omitted.ID)
	}
	s.Omitted = message.Reference{}
	return err
}

// loadExtent reads once how many messages the queue has on disk, and which tickets it has seen. The caller has locked q.mu.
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
	q.extentLoaded = true
	q.backlog.onDisk = on.Messages
	q.move.restoredEnd = q.ledger.endSeq()
	if q.expiring != nil {
		q.assumeExpiries(max(q.ledger.endSeq(), 1) - 1)
	}
	return nil
}

// loadInbound reads once the packet identifiers of the QoS 2 messages that the client was publishing. The caller has locked q.mu.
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

// prepareChange returns an error unless the stored messages can be changed. The caller has locked q.mu.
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
// directions when the process ended. The caller has locked q.mu.
func (q *Queue) loadHead() error {
	err := errors.Join(q.loadExtent(), q.loadInbound())
	if err != nil || q.windowLoaded || !q.stored {
		return err
	}
	if q.backlog.onDisk > 0 {
		err = q.loadInFlight()
	}
	q.windowLoaded = err == nil
	return err
}

// loadInFlight reads the messages that have packet identifiers, wherever they are in the queue.
// The caller has locked q.mu.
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
