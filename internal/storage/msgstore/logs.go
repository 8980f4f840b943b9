package msgstore

import (
	"encoding/binary"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// Logs returns the names of all logs that have records.
func (s *Store) Logs() (names []string, err error) {
	err = s.read("listing logs", func(db *pebble.DB) (err error) {
		names, err = listLogs(db)
		return err
	})
	return names, err
}

func listLogs(db pebble.Reader) (names []string, err error) {
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: []byte{keyLog}, UpperBound: []byte{keyLog + 1}})
	if err != nil {
		return nil, err
	}
	for ok := it.First(); ok; ok = it.SeekGE(after(appendLogRange(nil, names[len(names)-1]))) {
		key := it.Key()[1:]
		length, n := binary.Uvarint(key)
		if n <= 0 || length > uint64(len(key)-n) {
			return nil, firstError(fmt.Errorf("malformed key %x", it.Key()), it.Close())
		}
		names = append(names, string(key[n:n+int(length)]))
	}
	return names, it.Close()
}

// ReadLog returns up to limit records of a log from sequence from on.
func (s *Store) ReadLog(log string, from uint64, limit int) ([]LogRecord, error) {
	var out []LogRecord
	err := s.read("reading log", func(db *pebble.DB) error {
		if limit <= 0 {
			return nil
		}
		return each(db, appendLogKey(nil, log, from), after(appendLogRange(nil, log)), func(key, v []byte) (bool, error) {
			out = append(out, LogRecord{Seq: keySeq(key), Data: append([]byte(nil), v...)})
			return len(out) < limit, nil
		})
	})
	return out, err
}

// LogSize estimates the bytes that a log takes on disk.
func (s *Store) LogSize(log string) (size int64, err error) {
	err = s.read("reading the size of a log in the message store", func(db *pebble.DB) error {
		prefix := appendLogRange(nil, log)
		n, err := db.EstimateDiskUsage(prefix, after(prefix))
		size = int64(n)
		return err
	})
	return size, err
}

// LogBounds returns the first sequence of a log and one above the last; both
// are zero when it is empty.
func (s *Store) LogBounds(log string) (first, next uint64, err error) {
	err = s.read("reading log bounds", func(db *pebble.DB) error {
		prefix := appendLogRange(nil, log)
		it, err := db.NewIter(&pebble.IterOptions{LowerBound: prefix, UpperBound: after(prefix)})
		if err != nil {
			return err
		}
		if it.First() {
			first = keySeq(it.Key())
		}
		if it.Last() {
			next = keySeq(it.Key()) + 1
		}
		return it.Close()
	})
	return first, next, err
}
