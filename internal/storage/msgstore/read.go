package msgstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/writebuf"
)

// read runs fn with the database, which stays open meanwhile.
func (s *Store) read(doing string, fn func(db writebuf.Reader) error) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.in == nil {
		if s.pending.isClosed() {
			return fmt.Errorf("%s: %w", doing, ErrClosed)
		}
		return fmt.Errorf("%s: %w", doing, ErrUnavailable)
	}
	if err := fn(s.in.records.Committed()); err != nil {
		return fmt.Errorf("%s: %w", doing, err)
	}
	return nil
}

// value returns a copy of the value under key, nil for none.
func value(db writebuf.Reader, key []byte) ([]byte, error) {
	v, closer, err := db.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	v = append([]byte{}, v...)
	return v, closer.Close()
}

// each calls fn for the pairs in a range until it returns false.
func each(db writebuf.Reader, lower, upper []byte, fn func(key, value []byte) (bool, error)) error {
	return db.Scan(lower, upper, false, fn)
}

// readHeader returns the header of the session; ok is false for none.
func readHeader(db writebuf.Reader, sid message.SessionID) (h header, ok bool, err error) {
	v, err := value(db, appendSessionKey(nil, keyHeader, sid))
	if err != nil || v == nil {
		return header{}, false, err
	}
	h, err = decodeHeader(v)
	return h, err == nil, err
}

// PageBytes limits the result of ReadQueue, except for the last message, so that a long queue can
// be read page by page with little memory.
const PageBytes = 2 << 20

// largeMessage is the size from which a message does not stay in the cache after ReadQueue, and
// smallCache the size to which the cache may always grow.
const (
	largeMessage = 1 << 20
	smallCache   = 16 << 20
)

// shrinkCache makes the cache as small as it was before large messages were read. A queue is read once,
// and the cache, which may have a twelfth of the machine's memory, would keep all of it. s.mu is held for reading.
func (s *Store) shrinkCache(before int64) {
	room := s.cache.MaxSize() - int64(s.in.db.Metrics().MemTable.Size) // Pebble takes its memory tables off the cache
	if surplus := room - max(before, smallCache); surplus > 0 {
		release := s.cache.Reserve(int(surplus)) // evicts the blocks for which there is no room then
		release()
	}
}

// ReadQueue returns up to limit messages of the session's queue from sequence
// from on, oldest first. There are fewer if they are large; none means that there is
// nothing from there on.
func (s *Store) ReadQueue(sid message.SessionID, from uint64, limit int) ([]Stored, error) {
	return s.readPage(sid, from, math.MaxUint64, limit, false)
}

// ReadQueueBelow is ReadQueue for the newest messages below a sequence. They are in the same order.
func (s *Store) ReadQueueBelow(sid message.SessionID, below uint64, limit int) ([]Stored, error) {
	page, err := s.readPage(sid, 0, below, limit, true)
	slices.Reverse(page)
	return page, err
}

// readPage returns messages with sequences from from to below, beginning with the newest if backwards.
func (s *Store) readPage(sid message.SessionID, from, below uint64, limit int, backwards bool) ([]Stored, error) {
	var out []Stored
	size, largest := 0, 0
	err := s.read("reading queue", func(db writebuf.Reader) error {
		cached := s.cache.Size()
		defer func() {
			if largest >= largeMessage {
				s.shrinkCache(cached)
			}
		}()
		h, ok, err := readHeader(db, sid)
		from = max(from, h.head)
		if err != nil || !ok || limit <= 0 || from >= below {
			return err
		}
		out = make([]Stored, 0, min(uint64(limit), h.count))
		return db.Scan(appendQueueKey(nil, h.queue, from), appendQueueKey(nil, h.queue, below), backwards, func(key, v []byte) (bool, error) {
			st, err := readStored(db, key, v)
			if err != nil {
				return false, err
			}
			if st.Message != nil {
				out = append(out, st)
				size += st.Message.Size()
				largest = max(largest, st.Message.Size())
			}
			return len(out) < limit && size < PageBytes, nil
		})
	})
	return out, err
}

// readStored completes a queue record with its message; that is nil when the
// record was dequeued after the iteration began.
func readStored(db writebuf.Reader, key, v []byte) (Stored, error) {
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
	if st.Message, err = readMessage(db, r.id); st.Message != nil || err != nil {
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

// readMessage returns a shared message, nil for none. It copies a payload, which may be large, once.
func readMessage(db writebuf.Reader, id message.ID) (*message.Message, error) {
	v, closer, err := db.Get(appendMessageKey(nil, id))
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, nil //nolint:nilnil // none is no error
	}
	if err != nil {
		return nil, err
	}
	m, err := decodeMessage(v)
	return m, firstError(err, closer.Close())
}

// Queue returns the extent of the session's queue, zero for none. It costs the
// same for any length.
func (s *Store) Queue(sid message.SessionID) (QueueInfo, error) {
	var q QueueInfo
	err := s.read("reading queue bounds", func(db writebuf.Reader) error {
		h, ok, err := readHeader(db, sid)
		if err != nil || !ok {
			return err
		}
		q = h.info()
		if h.count == 0 {
			return nil
		}
		lower := appendQueueKey(nil, h.queue, h.head)
		return each(db, lower, after(lower[:9]), func(key, _ []byte) (bool, error) {
			q.First = keySeq(key)
			return false, nil
		})
	})
	return q, err
}

func (h *header) info() QueueInfo {
	q := QueueInfo{First: h.head, Next: h.next, Messages: int(h.count), Bytes: int64(h.bytes)}
	if h.count == 0 {
		q.First = q.Next
	}
	return q
}

// InFlight calls fn with the packet ids of the session's queue and the sequences of their messages,
// oldest first. It reads no message that other queues share.
func (s *Store) InFlight(sid message.SessionID, fn func(pid uint16, seq uint64)) error {
	return s.read("reading outbound packet ids", func(db writebuf.Reader) error {
		h, ok, err := readHeader(db, sid)
		if err != nil || !ok {
			return err
		}
		lower := appendQueueKey(nil, h.queue, h.head)
		return each(db, lower, after(lower[:9]), func(key, v []byte) (bool, error) {
			r, err := decodeRecord(v)
			if err == nil && r.entry.PacketID != 0 {
				fn(r.entry.PacketID, keySeq(key))
			}
			return true, err
		})
	})
}

// Inbound returns the QoS 2 packet ids received and not yet released.
func (s *Store) Inbound(sid message.SessionID) (map[uint16]Inbound, error) {
	ids := map[uint16]Inbound{}
	err := s.read("reading inbound packet ids", func(db writebuf.Reader) error {
		h, ok, err := readHeader(db, sid)
		if err != nil || !ok {
			return err
		}
		lower := appendQueueRange(nil, keyInbound, h.queue)
		return each(db, lower, after(lower), func(key, v []byte) (bool, error) {
			in, err := decodeInbound(v)
			if err != nil || len(key) != len(lower)+2 {
				return false, firstError(err, ErrCorrupt)
			}
			ids[binary.BigEndian.Uint16(key[len(lower):])] = in
			return true, nil
		})
	})
	return ids, err
}

// Session returns the session's record with its subscriptions, nil for none.
func (s *Store) Session(sid message.SessionID) (*message.SessionRecord, error) {
	var r *message.SessionRecord
	err := s.read("reading session", func(db writebuf.Reader) error {
		v, err := value(db, appendSessionKey(nil, keySession, sid))
		if err != nil || v == nil {
			return err
		}
		if r, err = message.DecodeSessionRecord(v); err == nil && len(r.Subscriptions) == 0 {
			r.Subscriptions, err = readSubscriptions(db, sid)
		}
		return err
	})
	return r, err
}

// Subscriptions returns the subscriptions of the session that have records of their own, ordered by
// filter.
func (s *Store) Subscriptions(sid message.SessionID) (subs []message.Subscription, err error) {
	err = s.read("reading subscriptions", func(db writebuf.Reader) (err error) {
		subs, err = readSubscriptions(db, sid)
		return err
	})
	return subs, err
}

func readSubscriptions(db writebuf.Reader, sid message.SessionID) (subs []message.Subscription, err error) {
	h, ok, err := readHeader(db, sid)
	if err != nil || !ok {
		return nil, err
	}
	lower := appendQueueRange(nil, keyFilter, h.queue)
	err = each(db, lower, after(lower), func(key, v []byte) (bool, error) {
		s, err := decodeSubscription(string(key[len(lower):]), v)
		subs = append(subs, s)
		return true, err
	})
	return subs, err
}

// Meta returns the value under key, nil for none.
func (s *Store) Meta(key string) ([]byte, error) {
	var v []byte
	err := s.read("reading metadata", func(db writebuf.Reader) (err error) {
		v, err = value(db, appendName(nil, keyMeta, key))
		return err
	})
	return v, err
}

// findKey returns the first key with a prefix, or nil.
func findKey(db writebuf.Reader, prefix []byte) (found []byte, err error) {
	err = each(db, prefix, after(prefix), func(key, _ []byte) (bool, error) {
		found = slices.Clone(key)
		return false, nil
	})
	return found, err
}
