package msgstore

import (
	"context"
	"fmt"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/writebuf"
)

// scanPage is how many pairs are read at a time; between pages the store may
// change and callbacks may call it.
const scanPage = 256

type pair struct{ key, value []byte }

// scan calls fn for each pair with that kind of key, without holding anything
// meanwhile.
func (s *Store) scan(doing string, kind byte, fn func(key, value []byte) (bool, error)) error {
	next := []byte{kind}
	for next != nil {
		var page []pair
		err := s.read(doing, func(db writebuf.Reader) error {
			return each(db, next, []byte{kind + 1}, func(key, v []byte) (bool, error) {
				page = append(page, pair{append([]byte(nil), key...), append([]byte(nil), v...)})
				return len(page) < scanPage, nil
			})
		})
		if err != nil {
			return err
		}
		next = nil
		if len(page) == scanPage {
			next = append(append([]byte(nil), page[scanPage-1].key...), 0)
		}
		for _, p := range page {
			more, err := fn(p.key, p.value)
			if err != nil {
				return fmt.Errorf("%s: %w", doing, err)
			}
			if !more {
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
	return s.scan("reading sessions", keySession, func(_, v []byte) (bool, error) {
		r, err := message.DecodeSessionRecord(v)
		if err != nil {
			return false, err
		}
		return fn(r), nil
	})
}

// Queues calls fn with each session that has a queue or inbound packet ids,
// until it returns false. QueueInfo.First is a lower bound here.
func (s *Store) Queues(fn func(message.SessionID, QueueInfo) bool) error {
	return s.scan("reading queues", keyHeader, func(key, v []byte) (bool, error) {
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

// AllInbound calls fn with each received QoS 2 PUBLISH that awaits its PUBREL,
// of whichever session, until it returns false.
func (s *Store) AllInbound(fn func(Inbound) bool) error {
	return s.scan("reading inbound packet ids", keyInbound, func(_, v []byte) (bool, error) {
		in, err := decodeInbound(v)
		if err != nil {
			return false, err
		}
		return fn(in), nil
	})
}

// Destinations calls fn with each entry of all destination lists until it returns false.
func (s *Store) Destinations(fn func(id message.ID, destination string) bool) error {
	return s.scan("reading destination lists", keyDestination, func(key, _ []byte) (bool, error) {
		id, rest, err := message.DecodeID(key[1:])
		if err != nil {
			return false, ErrCorrupt
		}
		return fn(id, string(rest)), nil
	})
}

// Wills calls fn with each stored will until it returns false.
func (s *Store) Wills(fn func(sid message.SessionID, will []byte) bool) error {
	return s.scan("reading wills", keyWill, func(key, v []byte) (bool, error) {
		sid, err := parseSessionKey(key)
		if err != nil {
			return false, err
		}
		return fn(sid, v), nil
	})
}

// HasMessages reports whether any queue or log has a record.
func (s *Store) HasMessages() (found bool, err error) {
	err = s.Queues(func(_ message.SessionID, q QueueInfo) bool {
		found = q.Messages > 0
		return !found
	})
	if found || err != nil {
		return found, err
	}
	logs, err := s.Logs()
	return len(logs) > 0, err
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
