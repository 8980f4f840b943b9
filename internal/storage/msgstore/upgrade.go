package msgstore

import (
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

// This file has the access that package upgrade needs to convert a store of an older format.

// NeedsUpgrade reports whether the store may have entries of an older format.
func (s *Store) NeedsUpgrade() (isNeeded bool, err error) {
	err = s.read("reading the format of the message store", func(db pebbledb.Reader) error {
		format, err := value(db, appendName(nil, keyStore, storeFormat))
		mark, markErr := value(db, []byte(upgradeKey))
		isNeeded = mark != nil || len(format) > 0 && format[0] < formatTickets
		return firstError(err, markErr)
	})
	return isNeeded, err
}

// FinishUpgrade makes NeedsUpgrade false.
func (b *Batch) FinishUpgrade() { b.PutRecord([]byte(upgradeKey), nil) }

// Reinsert is Enqueue for a message that the store has already. It keeps the Position, and is accepted on a nearly full disk.
func (b *Batch) Reinsert(sid message.SessionID, s Stored) {
	b.add(op{kind: opReinsert, sid: sid, seq: s.Seq, msg: s.Message, entry: b.addEntry(&s.Entry), at: s.Position}, s.Message.Size(), false)
}

// PutRecord writes a record that this package does not interpret. A nil value deletes it.
func (b *Batch) PutRecord(key, value []byte) {
	b.add(op{kind: opPutRecord, name: string(key), data: value}, len(key)+len(value), false)
}

// Records calls fn with each record whose key has a prefix, in order. It leaves out those that are young. fn may keep the slices and use the store.
func (s *Store) Records(prefix []byte, fn func(key, value []byte) error) error {
	return s.scan("reading the records of an older version", prefix, func(key, v []byte) (bool, error) { return true, fn(key, v) })
}

// DescribeOld returns the number in the keys of a queue, or 0. keptAt is the position at which an older version last dropped a
// duplicate of one of its messages.
func (s *Store) DescribeOld(sid message.SessionID) (number uint64, keptAt Position, err error) {
	err = s.read("reading a queue header", func(db pebbledb.Reader) error {
		h, _, err := readHeader(db, sid)
		number, keptAt = h.queue, h.keptAt
		return err
	})
	return number, keptAt, err
}
