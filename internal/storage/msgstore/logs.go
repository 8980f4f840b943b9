package msgstore

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"

	"github.com/mqadmin/mqadmin/internal/storage/writebuf"
)

// Logs returns the names of all logs that have records.
func (s *Store) Logs() (names []string, err error) {
	err = s.read("listing logs", func(db writebuf.Reader) (err error) {
		names, err = listLogs(db)
		return err
	})
	return names, err
}

func listLogs(db writebuf.Reader) (names []string, err error) {
	for lower := []byte{keyLog}; ; lower = after(appendLogRange(nil, names[len(names)-1])) {
		key, err := findKey(db, lower, []byte{keyLog + 1}, false)
		if err != nil || key == nil {
			return names, err
		}
		length, n := binary.Uvarint(key[1:])
		if n <= 0 || length > uint64(len(key)-1-n) {
			return nil, fmt.Errorf("malformed key %x", key)
		}
		names = append(names, string(key[1+n:][:length]))
	}
}

// findKey returns the first or last key of a range, or nil if the range is empty.
func findKey(db writebuf.Reader, lower, upper []byte, last bool) (found []byte, err error) {
	err = db.Scan(lower, upper, last, func(key, _ []byte) (bool, error) {
		found = bytes.Clone(key)
		return false, nil
	})
	return found, err
}

// ReadLog returns up to limit records of a log from sequence from on.
func (s *Store) ReadLog(log string, from uint64, limit int) ([]LogRecord, error) {
	out, _, err := s.ReadLogPage(log, from, limit, math.MaxInt)
	return out, err
}

// ReadLogPage is ReadLog, but also ends with the record that reaches maxBytes, and reports whether it did.
func (s *Store) ReadLogPage(log string, from uint64, limit, maxBytes int) (out []LogRecord, isCut bool, err error) {
	err = s.read("reading log", func(db writebuf.Reader) error {
		if limit <= 0 {
			return nil
		}
		return each(db, appendLogKey(nil, log, from), after(appendLogRange(nil, log)), func(key, v []byte) (bool, error) {
			out = append(out, LogRecord{Seq: keySeq(key), Data: append([]byte(nil), v...)})
			maxBytes -= len(v)
			return len(out) < limit && maxBytes > 0, nil
		})
	})
	return out, maxBytes <= 0, err
}

// exactLogBytes is how much of a log LogSize reads.
const exactLogBytes = 1 << 20

// LogSize returns the bytes in the records of a log. It reads the first records, and estimates the space that the others take
// on disk. The estimate alone would not do, because Pebble counts a table that it cannot read as empty and reports no error.
func (s *Store) LogSize(log string) (size int64, err error) {
	err = s.read("reading the size of a log in the message store", func(db writebuf.Reader) error {
		prefix, unread := appendLogRange(nil, log), uint64(0)
		err := each(db, prefix, after(prefix), func(key, v []byte) (bool, error) {
			size, unread = size+int64(len(v)), keySeq(key)+1
			return size < exactLogBytes, nil
		})
		if err != nil || size < exactLogBytes {
			return err
		}
		rest, err := s.in.db.EstimateDiskUsage(appendLogKey(nil, log, unread), after(prefix))
		size += int64(rest)
		return err
	})
	return size, err
}

// LogBounds returns the first sequence of a log and one above the last; both
// are zero when it is empty.
func (s *Store) LogBounds(log string) (first, next uint64, err error) {
	err = s.read("reading log bounds", func(db writebuf.Reader) error {
		prefix := appendLogRange(nil, log)
		oldest, err := findKey(db, prefix, after(prefix), false)
		if err != nil || oldest == nil {
			return err
		}
		newest, err := findKey(db, prefix, after(prefix), true)
		if newest != nil { // the log may have been truncated meanwhile
			first, next = keySeq(oldest), keySeq(newest)+1
		}
		return err
	})
	return first, next, err
}
