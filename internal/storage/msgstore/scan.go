package msgstore

import (
	"bytes"
	"context"
	"fmt"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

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
