package pebbledb

import (
	"errors"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// barrierFile is a file opened for writing behind a barrier.
type barrierFile struct {
	vfs.File
	f    *barrier
	kind fileKind
	// size and end are the end of a log's data, and the end of its file.
	size, end int64
	// number is that of a log or manifest in syncedFile, or 0.
	number  uint64
	written atomic.Int64
}

// syncWith syncs the file, and records how much of it is on the disk.
func (w *barrierFile) syncWith(sync func() error) error {
	size := w.written.Load()
	if err := sync(); err != nil || w.number == 0 {
		return err
	}
	return w.f.synced.record(w.kind, syncedSize{w.number, size})
}

func (w *barrierFile) syncData() error { return w.syncWith(w.File.SyncData) }

// write runs an operation on the file. If it fails, the barrier is tripped, and only a file of kindOther
// returns the error.
func (w *barrierFile) write(op func() error) error {
	err := w.f.write(op)
	if w.kind != kindOther {
		return nil
	}
	return w.f.refuse(err)
}

func (w *barrierFile) Write(p []byte) (int, error) {
	if w.kind == kindManifest {
		_ = w.f.syncJournal() // after an error, the barrier drops the write
	}
	n := 0
	err := w.write(func() (err error) {
		if err := w.grow(int64(len(p))); err != nil {
			return err
		}
		if n, err = w.File.Write(p); err == nil {
			w.written.Add(int64(n))
		}
		return err
	})
	if err == nil {
		n = len(p)
	}
	return n, err
}

// largeWrite is the size from which writing zeros first costs more than it saves.
const largeWrite = 16 << 10

// grow extends a log with zeros before n bytes are written beyond its end. The fsync of a file with
// a constant length does not wait for the file system's journal, which takes most of the time of a
// small write. Pebble reads zeros as the end of a log.
func (w *barrierFile) grow(n int64) error {
	w.size += n
	if w.size <= w.end {
		return nil
	}
	w.end = w.size
	if n >= int64(min(w.f.extend, largeWrite)) {
		return nil
	}
	w.end += int64(w.f.extend)
	_, err := w.File.WriteAt(make([]byte, w.f.extend), w.size)
	return err
}

func (w *barrierFile) WriteAt(p []byte, off int64) (int, error) {
	n := 0
	err := w.write(func() (err error) {
		n, err = w.File.WriteAt(p, off)
		return err
	})
	if err == nil {
		n = len(p)
	}
	return n, err
}

// Preallocate matters only if there is no space; not every file system can.
func (w *barrierFile) Preallocate(offset, length int64) error {
	if !w.f.isRoomy() {
		return nil
	}
	return w.write(func() error {
		if err := w.File.Preallocate(offset, length); vfs.IsNoSpaceError(err) {
			return err
		}
		return nil
	})
}

// deferred reports whether an fsync of this file is left to syncLogs, and notes
// that it is due.
func (w *barrierFile) deferred() bool {
	isPostponed := w.f.defers || w.f.isPassing.Load()
	if w.kind != kindLog || !isPostponed {
		return false
	}
	w.f.logMu.Lock()
	w.f.dirty[w] = true
	w.f.logMu.Unlock()
	return true
}

func (w *barrierFile) Sync() error {
	if w.deferred() {
		return nil
	}
	return w.write(func() error { return w.syncWith(w.File.Sync) })
}

func (w *barrierFile) SyncData() error {
	if w.deferred() {
		return nil
	}
	return w.write(w.syncData)
}

func (w *barrierFile) SyncTo(length int64) (full bool, err error) {
	if w.deferred() {
		return false, nil
	}
	err = w.write(func() (err error) {
		full, err = w.File.SyncTo(length)
		return err
	})
	return full, err
}

// Close syncs a log first if that was postponed, as it is the last opportunity.
func (w *barrierFile) Close() error {
	w.f.logMu.Lock()
	due := w.f.dirty[w]
	delete(w.f.dirty, w)
	w.f.logMu.Unlock()
	if due {
		_ = w.write(w.syncData) // trips the barrier
	}
	err := w.File.Close()
	if err != nil {
		w.f.trip(err)
	}
	if w.kind != kindOther {
		return nil
	}
	return err
}

// droppedLog is a write-ahead log that stays empty.
type droppedLog struct{ vfs.File }

func (droppedLog) Write(p []byte) (int, error)    { return len(p), nil }
func (droppedLog) Preallocate(int64, int64) error { return nil }
func (droppedLog) Sync() error                    { return nil }
func (droppedLog) SyncData() error                { return nil }
func (droppedLog) SyncTo(int64) (bool, error)     { return false, nil }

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

// SlowFS is a simulated file system on which a sync of a write-ahead log takes virtual time. It cannot wait inside its own Sync, because
// Pebble may hold a mutex there, and virtual time stands still while another goroutine waits for that mutex.
type SlowFS interface {
	vfs.FS
	// Delay is called before and after each synced write to the database in dir. The caller must not hold a mutex.
	Delay(dir string)
}

// findSlowFS returns the SlowFS below the wrappers of a file system, or nil.
func findSlowFS(fs vfs.FS) SlowFS {
	for ; fs != nil; fs = fs.Unwrap() {
		if slow, ok := fs.(SlowFS); ok {
			return slow
		}
	}
	return nil
}

func (db *DB) delaySync(o *pebble.WriteOptions) {
	if db.slowFS != nil && o.GetSync() {
		db.slowFS.Delay(db.dir)
	}
}

// SyncWrites waits until all earlier writes are on the disk. The error is as for Write.
func (db *DB) SyncWrites() error {
	db.delaySync(pebble.Sync)
	if err := db.syncWrites(); err != nil {
		db.Fail(err)
	}
	db.delaySync(pebble.Sync)
	return db.Err()
}

func (db *DB) syncWrites() error {
	switch j := db.barrier.journal.Load(); {
	case j == nil:
		return db.LogData(nil, pebble.Sync)
	case db.barrier.defers:
		return j.Write()
	default:
		return j.Sync()
	}
}
