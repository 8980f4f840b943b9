package msgstore

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/writebuf"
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
	err = s.read("reading a message", func(db writebuf.Reader) error {
		cached := s.cache.Size()
		m, err = readMessage(db, &s.loaded, id)
		if m != nil && m.Size() >= hugeMessage {
			s.shrinkCache(cached)
		}
		return err
	})
	return m, err
}

// pageRequest selects the entries with sequences from from to below.
type pageRequest struct {
	from, below uint64
	limit       int
	isBackwards bool // the newest comes first
	omitsLarge  bool
}

func (s *Store) readPage(sid message.SessionID, req pageRequest) ([]Stored, error) {
	var out []Stored
	size, largest := 0, 0
	err := s.read("reading queue", func(db writebuf.Reader) error {
		cached := s.cache.Size()
		defer func() {
			if largest >= hugeMessage && !req.omitsLarge {
				s.shrinkCache(cached)
			}
		}()
		h, ok, err := readHeader(db, sid)
		from := max(req.from, h.head)
		if err != nil || !ok || req.limit <= 0 || from >= req.below {
			return err
		}
		out = make([]Stored, 0, min(uint64(req.limit), h.count))
		lower, upper := appendQueueKey(nil, h.queue, from), appendQueueKey(nil, h.queue, req.below)
		return db.Scan(lower, upper, req.isBackwards, func(key, v []byte) (bool, error) {
			st, err := readStored(db, &s.loaded, key, v, req.omitsLarge)
			if err != nil {
				return false, err
			}
			if n := st.Size(); n > 0 {
				out = append(out, st)
				size += n
				largest = max(largest, n)
			}
			return len(out) < req.limit && size < PageBytes, nil
		})
	})
	return out, err
}

// readStored completes a queue record with its message. The result has neither a message nor a reference if the record
// was dequeued after the iteration began.
func readStored(db writebuf.Reader, loaded *message.Table, key, v []byte, omitsLarge bool) (Stored, error) {
	st := Stored{Seq: keySeq(key)}
	r, err := decodeRecord(v)
	if err != nil {
		return st, fmt.Errorf("sequence %d: %w", st.Seq, err)
	}
	st.Entry, st.Position = r.entry, r.position
	switch isLarge := r.size >= message.LargeSize; {
	case !r.shared:
		st.Message, err = r.message()
		return st, err
	case isLarge && omitsLarge:
		st.Omitted = message.Reference{ID: r.id, Size: r.size}
		return st, nil
	case isLarge:
		if st.Message = loaded.Find(r.id); st.Message != nil {
			return st, nil
		}
	}
	if st.Message, err = readMessage(db, loaded, r.id); st.Message != nil || err != nil {
		return st, err
	}
	if err := checkDequeued(db, key, r.id); err != nil {
		return st, fmt.Errorf("sequence %d: %w", st.Seq, err)
	}
	return st, nil
}

// checkDequeued returns an error if the queue record under key still exists although its shared message does not.
func checkDequeued(db writebuf.Reader, key []byte, id message.ID) error {
	if still, err := value(db, key); err != nil || still == nil {
		return err
	}
	return fmt.Errorf("%w: message %s is missing", ErrCorrupt, id)
}

// readMessage returns a shared message, nil for none, and adds a large one to loaded. It copies the payload once.
func readMessage(db writebuf.Reader, loaded *message.Table, id message.ID) (*message.Message, error) {
	v, closer, err := db.Get(appendMessageKey(nil, id))
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, nil //nolint:nilnil // none is no error
	}
	if err != nil {
		return nil, err
	}
	m, err := decodeBody(db, v)
	if m != nil && max(len(v), len(m.Payload)) >= message.LargeSize {
		m = loaded.Add(m)
	}
	return m, firstError(err, closer.Close())
}
