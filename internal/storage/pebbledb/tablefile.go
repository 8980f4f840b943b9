package pebbledb

import (
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// tableWriteBytes is the size from which the collected writes to a table are passed on.
const tableWriteBytes = 128 << 10

// tableFile saves system calls by collecting Pebble's writes to a table, which are as small as 4 KiB. Pebble only appends to a table,
// and gives it up after an error.
type tableFile struct {
	vfs.File
	unwritten []byte
}

func (t *tableFile) Write(p []byte) (int, error) {
	if len(t.unwritten)+len(p) > tableWriteBytes {
		if err := t.flush(); err != nil {
			return 0, err
		}
	}
	if len(p) > tableWriteBytes {
		return t.File.Write(p)
	}
	if t.unwritten == nil {
		t.unwritten = make([]byte, 0, tableWriteBytes)
	}
	t.unwritten = append(t.unwritten, p...)
	return len(p), nil
}

func (t *tableFile) flush() error {
	if len(t.unwritten) == 0 {
		return nil
	}
	_, err := t.File.Write(t.unwritten)
	t.unwritten = t.unwritten[:0]
	return err
}

func (t *tableFile) Sync() error     { return errors.Join(t.flush(), t.File.Sync()) }
func (t *tableFile) SyncData() error { return errors.Join(t.flush(), t.File.SyncData()) }
func (t *tableFile) Close() error    { return errors.Join(t.flush(), t.File.Close()) }

func (t *tableFile) SyncTo(length int64) (isFull bool, err error) {
	if err := t.flush(); err != nil {
		return false, err
	}
	return t.File.SyncTo(length)
}
