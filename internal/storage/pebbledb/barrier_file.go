package pebbledb

import (
	"sync/atomic"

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
