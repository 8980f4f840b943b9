package msgstore

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

// read runs fn with the database, which stays open meanwhile.
func (s *Store) read(doing string, fn func(db pebbledb.Reader) error) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.in == nil {
		if s.pending.isClosed() {
			return fmt.Errorf("%s: %w", doing, ErrClosed)
		}
		return fmt.Errorf("%s: %w", doing, ErrUnavailable)
	}
	if err := fn(s.in.reader); err != nil {
		return fmt.Errorf("%s: %w", doing, err)
	}
	return nil
}

// value returns a copy of the value under key, nil for none.
func value(db pebbledb.Reader, key []byte) ([]byte, error) {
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
func each(db pebbledb.Reader, lower, upper []byte, fn func(key, value []byte) (bool, error)) error {
	return db.Scan(lower, upper, false, fn)
}

// readHeader returns the header of the session; ok is false for none.
func readHeader(db pebbledb.Reader, sid message.SessionID) (h header, ok bool, err error) {
	v, err := value(db, appendSessionKey(nil, keyHeader, sid))
	if err != nil || v == nil {
		return header{}, false, err
	}
	h, err = decodeHeader(v)
	return h, err == nil, err
}

// Queue returns the extent of the session's queue, zero for none. It costs the
// same for any length.
func (s *Store) Queue(sid message.SessionID) (QueueInfo, error) {
	var q QueueInfo
	err := s.read("reading queue bounds", func(db pebbledb.Reader) error {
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
	return s.read("reading outbound packet ids", func(db pebbledb.Reader) error {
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
	err := s.read("reading inbound packet ids", func(db pebbledb.Reader) error {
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
	err := s.read("reading session", func(db pebbledb.Reader) error {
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
	err = s.read("reading subscriptions", func(db pebbledb.Reader) (err error) {
		subs, err = readSubscriptions(db, sid)
		return err
	})
	return subs, err
}

func readSubscriptions(db pebbledb.Reader, sid message.SessionID) (subs []message.Subscription, err error) {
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
	err := s.read("reading metadata", func(db pebbledb.Reader) (err error) {
		v, err = value(db, appendName(nil, keyMeta, key))
		return err
	})
	return v, err
}

// findKey returns the first key with a prefix, or nil.
func findKey(db pebbledb.Reader, prefix []byte) (found []byte, err error) {
	err = each(db, prefix, after(prefix), func(key, _ []byte) (bool, error) {
		found = slices.Clone(key)
		return false, nil
	})
	return found, err
}

// scanPage is how many pairs are read at a time; between pages the store may
// change and callbacks may call it.
const scanPage = 256

type pair struct{ key, value []byte }

// scan calls fn for each pair whose key has a prefix, without holding anything meanwhile.
func (s *Store) scan(doing string, prefix []byte, fn func(key, value []byte) (bool, error)) error {
	for next := prefix; next != nil; {
		var page []pair
		err := s.read(doing, func(db pebbledb.Reader) error {
			from, size := next, 0
			next = nil
			return each(db, from, after(prefix), func(key, v []byte) (bool, error) {
				page, size = append(page, pair{bytes.Clone(key), bytes.Clone(v)}), size+len(v)
				if len(page) == scanPage || size >= PageBytes {
					next = append(bytes.Clone(key), 0)
				}
				return next == nil, nil
			})
		})
		if err != nil {
			return err
		}
		for _, p := range page {
			if more, err := fn(p.key, p.value); err != nil {
				return fmt.Errorf("%s: %w", doing, err)
			} else if !more {
				return nil
			}
		}
	}
	return nil
}

// Sessions calls fn with each session record in the order of SessionID.Key
// until it returns false. Subscriptions with records of their own are not read. A record that cannot be
// decoded ends the walk.
func (s *Store) Sessions(fn func(*message.SessionRecord) bool) error {
	return s.scan("reading sessions", []byte{keySession}, func(_, v []byte) (bool, error) {
		r, err := message.DecodeSessionRecord(v)
		if err != nil {
			return false, err
		}
		return fn(r), nil
	})
}

// Queues calls fn with each queue, including the empty and the internal ones,
// until it returns false. QueueInfo.First is a lower bound here.
func (s *Store) Queues(fn func(message.SessionID, QueueInfo) bool) error {
	return s.scan("reading queues", []byte{keyHeader}, func(key, v []byte) (bool, error) {
		sid, err := parseSessionKey(key)
		if err != nil {
			return false, err
		}
		h, err := decodeHeader(v)
		if err != nil {
			return false, err
		}
		return fn(sid, h.info()), nil
	})
}

// Wills calls fn with each stored will until it returns false.
func (s *Store) Wills(fn func(sid message.SessionID, will []byte) bool) error {
	return s.scan("reading wills", []byte{keyWill}, func(key, v []byte) (bool, error) {
		sid, err := parseSessionKey(key)
		if err != nil {
			return false, err
		}
		return fn(sid, v), nil
	})
}

// HasMessages reports whether any queue has a message.
func (s *Store) HasMessages() (found bool, err error) {
	err = s.Queues(func(_ message.SessionID, q QueueInfo) bool {
		found = q.Messages > 0
		return !found
	})
	return found, err
}

// ForgetInbound deletes the records of all received QoS 2 messages, and waits for the disk. It is for a store that was put
// back from an old copy: the clients have used the packet identifiers again, so their new messages would count as duplicates.
func (s *Store) ForgetInbound() error {
	var sessions []message.SessionID
	err := s.Queues(func(sid message.SessionID, _ QueueInfo) bool {
		sessions = append(sessions, sid)
		return true
	})
	if err != nil {
		return err
	}
	b := s.NewBatch()
	for _, sid := range sessions {
		ids, err := s.Inbound(sid)
		if err != nil {
			return err
		}
		for id := range ids {
			b.DeleteInbound(sid, id)
		}
	}
	return s.CommitAndWait(context.Background(), b)
}
