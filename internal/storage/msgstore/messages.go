package msgstore

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

// This file reads the messages of queues. All readers of a large message get the same copy while one of them holds it.

// PageBytes limits the result of ReadQueue, except for the last message, so that a long queue can
// be read page by page with little memory.
const PageBytes = 2 << 20

// hugeMessage is the size from which a message does not stay in the cache after it was read, and
// smallCache the size to which the cache may always grow.
const (
	hugeMessage = 1 << 20
	smallCache  = 16 << 20
)

// shrinkCache makes the cache as small as it was before huge messages or a backlog were read. A queue is read once,
// and the cache, which may have a twelfth of the machine's memory, would keep all of it. The caller has locked s.mu for reading.
func (s *Store) shrinkCache(before int64) {
	room := s.cache.MaxSize() - int64(s.in.db.Metrics().MemTable.Size) // Pebble takes its memory tables off the cache
	if surplus := room - s.cacheLimit.withheld.Load() - max(before, smallCache); surplus > 0 {
		release := s.cache.Reserve(int(surplus)) // evicts the blocks for which there is no room then
		release()
	}
}

// ReadQueue returns up to limit messages of the session's queue from sequence
// from on, oldest first. There are fewer if they are large; none means that there is
// nothing from there on.
func (s *Store) ReadQueue(sid message.SessionID, from uint64, limit int) ([]Stored, error) {
	return s.readPage(sid, pageRequest{from: from, below: math.MaxUint64, limit: limit})
}

// ReadQueueBelow is ReadQueue for the newest messages below a sequence. They are in the same order.
func (s *Store) ReadQueueBelow(sid message.SessionID, below uint64, limit int) ([]Stored, error) {
	page, err := s.readPage(sid, pageRequest{below: below, limit: limit, isBackwards: true})
	slices.Reverse(page)
	return page, err
}

// ListQueue is ReadQueue without reading large messages. Their entries have Stored.Omitted instead.
func (s *Store) ListQueue(sid message.SessionID, from uint64, limit int) ([]Stored, error) {
	return s.readPage(sid, pageRequest{from: from, below: math.MaxUint64, limit: limit, omitsLarge: true})
}

// FindLoaded returns a large message that an earlier reader still holds, or nil. It does not read the disk.
func (s *Store) FindLoaded(id message.ID) *message.Message { return s.loaded.Find(id) }

// ReadMessage returns a message that is in any queue, or nil. It does not find an embedded message; see Config.EmbedBelow.
func (s *Store) ReadMessage(id message.ID) (m *message.Message, err error) {
	if m = s.loaded.Find(id); m != nil {
		return m, nil
	}
	err = s.read("reading a message", func(db pebbledb.Reader) error {
		cached := s.cache.Size()
		m, err = readMessage(db, &s.loaded, id)
		if m != nil && m.Size() >= hugeMessage {
			s.shrinkCache(cached)
		}
		return err
	})
	return m, err
}

// AppendBody appends the encoded message with an ID to dst, if a queue has it as one record. It ignores errors.
func (s *Store) AppendBody(dst []byte, id message.ID) []byte {
	_ = s.read("reading a message", func(db pebbledb.Reader) error {
		v, closer, err := db.Get(appendMessageKey(nil, id))
		if err != nil {
			return err
		}
		dst = append(dst, v...)
		return closer.Close()
	})
	return dst
}

// pageRequest selects the entries with sequences from from to below.
type pageRequest struct {
	from, below uint64
	limit       int
	isBackwards bool // the newest comes first
	omitsLarge  bool
}

// omits reports whether the page gets only a reference to a shared message of this size.
func (r pageRequest) omits(size int) bool { return r.omitsLarge && size >= message.LargeSize }

func (s *Store) readPage(sid message.SessionID, req pageRequest) (page []Stored, err error) {
	err = s.read("reading queue", func(db pebbledb.Reader) (err error) {
		cached := s.cache.Size()
		page, err = s.readPageFrom(db, sid, req)
		if !req.omitsLarge && slices.ContainsFunc(page, func(st Stored) bool { return st.Size() >= hugeMessage }) {
			s.shrinkCache(cached)
		}
		return err
	})
	return page, err
}

func (s *Store) readPageFrom(db pebbledb.Reader, sid message.SessionID, req pageRequest) ([]Stored, error) {
	h, ok, err := readHeader(db, sid)
	if err != nil || !ok || req.limit <= 0 {
		return nil, err
	}
	for req.from = max(req.from, h.head); req.from < req.below; {
		page, err := s.scanQueue(db, &h, req)
		if len(page) == 0 {
			return page, err
		}
		last := page[len(page)-1].Seq
		page, readErr := s.completePage(db, h.queue, page, req)
		if err = firstError(readErr, err); err != nil || len(page) > 0 {
			return page, err
		}
		// All of them were dequeued meanwhile, and an empty page would mean the end of the queue.
		if req.isBackwards {
			req.below = last
		} else {
			req.from = last + 1
		}
	}
	return nil, nil
}

// scanQueue reads the records of a page. It reads no shared message.
func (s *Store) scanQueue(db pebbledb.Reader, h *header, req pageRequest) ([]Stored, error) {
	page, size := make([]Stored, 0, min(uint64(req.limit), h.count)), 0
	lower, upper := appendQueueKey(nil, h.queue, req.from), appendQueueKey(nil, h.queue, req.below)
	err := db.Scan(lower, upper, req.isBackwards, func(key, v []byte) (bool, error) {
		st, err := decodeStored(&s.loaded, key, v, req.omitsLarge)
		if err != nil {
			return false, err
		}
		page, size = append(page, st), size+st.Size()
		return len(page) < req.limit && size < PageBytes, nil
	})
	return page, err
}

// decodeStored decodes a queue record. For a shared message it sets Stored.Omitted, unless another reader holds the message.
func decodeStored(loaded *message.Table, key, v []byte, omitsLarge bool) (Stored, error) {
	st := Stored{Seq: keySeq(key)}
	r, err := decodeRecord(v)
	if err != nil {
		return st, fmt.Errorf("sequence %d: %w", st.Seq, err)
	}
	st.Entry, st.Position = r.entry, r.position
	if !r.shared {
		st.Message, err = r.message()
		return st, err
	}
	if r.size >= message.LargeSize && !omitsLarge {
		st.Message = loaded.Find(r.id)
	}
	if st.Message == nil {
		st.Omitted = message.Reference{ID: r.id, Size: r.size}
	}
	return st, nil
}

// completePage reads the shared messages of a page, and removes the entries that were dequeued since the scan. A search for one
// message visits every level of the database, and a backlog adds levels, so neighbors share one scan.
func (s *Store) completePage(db pebbledb.Reader, queue uint64, page []Stored, req pageRequest) ([]Stored, error) {
	isMissing := func(st *Stored) bool { return st.Message == nil && !req.omits(st.Omitted.Size) }
	var ids []message.ID
	for i := range page {
		if st := &page[i]; len(page) >= minNeighbors && isMissing(st) && st.Omitted.Size <= maxNeighborBytes {
			ids = append(ids, st.Omitted.ID)
		}
	}
	var found map[message.ID]*message.Message
	for run := range findNeighbors(ids) {
		if found == nil {
			found = make(map[message.ID]*message.Message, len(ids))
		}
		_ = s.scanMessages(db, run, found) // readMessage reports the error
	}
	complete := page[:0]
	for _, st := range page {
		if isMissing(&st) {
			if m := found[st.Omitted.ID]; m != nil {
				delete(found, st.Omitted.ID) // a second entry of a small message gets its own copy
				st.Message, st.Omitted = m, message.Reference{}
			} else if err := readShared(db, &s.loaded, queue, &st); err != nil {
				return complete, err
			}
		}
		if st.Size() > 0 {
			complete = append(complete, st)
		}
	}
	return complete, nil
}

// readShared replaces Stored.Omitted by the message. The entry has neither afterwards if its record was dequeued since it was read.
func readShared(db pebbledb.Reader, loaded *message.Table, queue uint64, st *Stored) (err error) {
	id := st.Omitted.ID
	st.Omitted = message.Reference{}
	if st.Message, err = readMessage(db, loaded, id); st.Message != nil || err != nil {
		return err
	}
	if err := checkDequeued(db, appendQueueKey(nil, queue, st.Seq), id); err != nil {
		return fmt.Errorf("sequence %d: %w", st.Seq, err)
	}
	return nil
}

// readStored completes a queue record with its message.
func readStored(db pebbledb.Reader, loaded *message.Table, key, v []byte) (Stored, error) {
	st, err := decodeStored(loaded, key, v, false)
	if err == nil && st.Message == nil {
		err = readShared(db, loaded, queueOf(key), &st)
	}
	return st, err
}

// checkDequeued returns an error if the queue record under key still exists although its shared message does not.
func checkDequeued(db pebbledb.Reader, key []byte, id message.ID) error {
	if still, err := value(db, key); err != nil || still == nil {
		return err
	}
	return fmt.Errorf("%w: message %s is missing", ErrCorrupt, id)
}

// readMessage returns a shared message, nil for none, and adds a large one to loaded. It copies the payload once.
func readMessage(db pebbledb.Reader, loaded *message.Table, id message.ID) (*message.Message, error) {
	m, hasBody, err := readMessageOnce(db, loaded, id)
	if m == nil && hasBody && err == nil { // a part is gone, but the message may have moved to the young part of another queue
		m, _, err = readMessageOnce(db, loaded, id)
	}
	return m, err
}

func readMessageOnce(db pebbledb.Reader, loaded *message.Table, id message.ID) (m *message.Message, hasBody bool, err error) {
	v, closer, err := db.Get(appendMessageKey(nil, id))
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, err
	}
	m, err = decodeBody(db, v)
	if m != nil && max(len(v), len(m.Payload)) >= message.LargeSize {
		m = loaded.Add(m)
	}
	return m, true, firstError(err, closer.Close())
}

// A scan is cheaper than a search for each message if the messages share their blocks.
const (
	minNeighbors     = 8
	maxNeighborBytes = blockBytes / 8
	// maxNeighborGap is the largest difference between the sequences of two neighbors.
	maxNeighborGap = 8
)

// ReadNeighbors adds those messages of a list to found that are stored close together, as the messages of a backlog usually are.
// The caller has to read the others with ReadMessage, which also reports any error.
func (s *Store) ReadNeighbors(list []message.Reference, found map[message.ID]*message.Message) {
	var ids []message.ID
	for _, r := range list {
		if r.Size <= maxNeighborBytes && found[r.ID] == nil {
			ids = append(ids, r.ID)
		}
	}
	for run := range findNeighbors(ids) {
		_ = s.read("reading messages", func(db pebbledb.Reader) error {
			defer s.shrinkCache(s.cache.Size())
			return s.scanMessages(db, run, found)
		})
	}
}

// findNeighbors sorts ids, and yields the runs of them that are worth a scan.
func findNeighbors(ids []message.ID) iter.Seq[[]message.ID] {
	slices.SortFunc(ids, func(a, b message.ID) int {
		return cmp.Or(cmp.Compare(a.Origin, b.Origin), cmp.Compare(a.Incarnation, b.Incarnation), cmp.Compare(a.Sequence, b.Sequence))
	})
	return func(yield func([]message.ID) bool) {
		for rest := ids; len(rest) > 0; {
			n := 1
			for n < len(rest) && areNeighbors(rest[n-1], rest[n]) {
				n++
			}
			if n >= minNeighbors && !yield(rest[:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}

func areNeighbors(a, b message.ID) bool {
	return originOf(a) == originOf(b) && b.Sequence-a.Sequence <= maxNeighborGap
}

// scanMessages reads sorted messages of one origin. It gives up when it has to pass a large message of another queue.
func (s *Store) scanMessages(db pebbledb.Reader, ids []message.ID, found map[message.ID]*message.Message) error {
	lower, upper := appendMessageKey(nil, ids[0]), append(appendMessageKey(nil, ids[len(ids)-1]), 0)
	return each(db, lower, upper, func(key, v []byte) (bool, error) {
		if len(key) > messageKeyBytes { // a part
			return false, nil
		}
		for ids[0].Sequence < keySeq(key) {
			ids = ids[1:]
		}
		if ids[0].Sequence != keySeq(key) {
			return len(v) <= blockBytes, nil
		}
		m, err := decodeMessage(v)
		if err != nil {
			return false, err
		}
		if len(v) >= message.LargeSize {
			m = s.loaded.Add(m)
		}
		found[ids[0]] = m
		return true, nil
	})
}
