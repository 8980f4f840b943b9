package pebbledb

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/storage/journal"
)

// errWritesDisabled is the error of an instance that is disconnected from the disk.
var errWritesDisabled = errors.New("writes are disabled after an earlier I/O error")

// barrier is the write barrier between one Pebble instance and the file system. The first failed write trips it: from
// then on the instance changes nothing on the disk, and can be abandoned while the directory is
// opened again. It could not continue, as an fsync that failed once may succeed later without
// having written anything.
//
// Pebble survives errors of tables, but a failed write or creation of its write-ahead log ends the
// process (it panics in rotateWAL with a mutex in a state that makes the panic fatal). After a failed
// write to its manifest, it repeats flushes and compactions in a busy loop. So a tripped barrier accepts
// writes to the log, the manifest or a directory with apparent success and drops them; the committer
// trusts no result without calling err. While a database is being opened every failed write seems to
// succeed, as Pebble would repeat a failing flush for ever.
//
// Failures outside the directory of the database do not trip the barrier. They belong to a checkpoint, which may be on
// another disk, and Pebble returns them to the caller of Checkpoint.
//
// The barrier can also postpone each fsync of the current write-ahead log until syncLogs. A full log
// is synced nevertheless, because Pebble treats a torn one as corruption unless it is the last.
type barrier struct {
	vfs.FS
	dir     string
	defers  bool // fsyncs of the current log
	extend  int  // bytes by which a log grows at once
	tripped chan struct{}
	opening atomic.Bool
	// isPassing postpones fsyncs like defers, during DB.PassWrites.
	isPassing atomic.Bool
	synced    syncRecorder
	scratch   scratch
	spares    spareLogs
	// journal is nil, and dropsLogs is false, while Pebble uses its own log; see journal.go.
	journal   atomic.Pointer[journal.Journal]
	dropsLogs atomic.Bool

	mu    sync.RWMutex // locked for reading during each write; trip excludes none
	once  sync.Once
	cause error                 // written once, before tripped is closed
	logMu sync.Mutex            // guards dirty
	dirty map[*barrierFile]bool // logs written since their last fsync
}

func newBarrier(fs vfs.FS, dir string, defers bool, extend int) *barrier {
	f := &barrier{FS: fs, dir: fs.PathJoin(dir), defers: defers, extend: extend, tripped: make(chan struct{}), dirty: map[*barrierFile]bool{}}
	f.synced.fs, f.synced.dir = fs, dir
	f.opening.Store(true)
	return f
}

// trip cuts the instance off.
func (f *barrier) trip(err error) {
	f.once.Do(func() {
		f.cause = err
		close(f.tripped)
	})
}

// err returns why the barrier was tripped, nil if it was not.
func (f *barrier) err() error {
	select {
	case <-f.tripped:
		return f.cause
	default:
		return nil
	}
}

// drain waits until no write that passed the barrier is under way.
func (f *barrier) drain() {
	f.mu.Lock()
	defer f.mu.Unlock()
}

// write runs one writing operation, unless the barrier was tripped, and trips it
// if the operation fails.
func (f *barrier) write(op func() error) error {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if f.err() != nil {
		return errWritesDisabled
	}
	err := op()
	if err != nil {
		f.trip(err)
	}
	return err
}

// strikePause slows Pebble's retrying of flushes and compactions that cannot succeed any
// more, which goes on until the database is closed. It waits here because Pebble holds no
// lock while it writes.
const strikePause = 20 * time.Millisecond

// refuse returns the error of a write that Pebble must hear of, nil while it opens the
// database.
func (f *barrier) refuse(err error) error {
	if err == nil || f.opening.Load() {
		return nil
	}
	if errors.Is(err, errWritesDisabled) {
		time.Sleep(strikePause)
	}
	return err
}

// isOutside reports whether a directory is not that of the database. While the database is being opened, Pebble also
// creates and syncs the parents, and depends on them.
func (f *barrier) isOutside(dir string) bool {
	return !f.opening.Load() && f.PathJoin(dir) != f.dir
}

// errOutsideDir marks the failed fsync of a directory for which isOutside is true. Pebble panics with some of them.
var errOutsideDir = errors.New("syncing the directory of a checkpoint")

// outsideDir is an open directory for which isOutside is true.
type outsideDir struct{ vfs.File }

func (d outsideDir) Sync() error {
	if err := d.File.Sync(); err != nil {
		return fmt.Errorf("%w: %w", errOutsideDir, err)
	}
	return nil
}

// pass runs an operation whose failure is harmless to the database, unless the barrier was tripped.
func (f *barrier) pass(op func() error) error {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if f.err() != nil {
		return errWritesDisabled
	}
	return op()
}

// change is write for operations on the names in dir.
func (f *barrier) change(dir string, op func() error) error {
	if f.isOutside(dir) {
		return f.pass(op)
	}
	return f.refuse(f.write(op))
}

// fileKind determines how the operations on a file fail.
type fileKind byte

const (
	kindOther    fileKind = iota
	kindLog               // write-ahead log: seems to succeed
	kindManifest          // seems to succeed
	kindDir               // directory: seems to succeed
)

func kindOf(name string) fileKind {
	switch {
	case strings.HasSuffix(name, ".log"):
		return kindLog
	case strings.HasPrefix(filepath.Base(name), "MANIFEST-"):
		return kindManifest
	}
	return kindOther
}

// open is write for operations that return a file.
func (f *barrier) open(name string, kind fileKind, op func() (vfs.File, error)) (vfs.File, error) {
	var file vfs.File
	openFile := func() (err error) {
		file, err = op()
		return err
	}
	dir := name
	if kind != kindDir {
		dir = f.PathDir(name)
	}
	if f.isOutside(dir) {
		if err := f.pass(openFile); err != nil {
			return nil, err
		}
		if kind == kindDir {
			return outsideDir{file}, nil
		}
		return file, nil
	}
	err := f.write(openFile)
	if err != nil {
		if kind == kindOther {
			if err := f.refuse(err); err != nil {
				return nil, err
			}
		}
		file = vfs.NewMemFile(nil) // never written to
	}
	return &barrierFile{File: file, f: f, kind: kind, number: f.synced.numberOf(name), end: math.MaxInt64}, nil
}

func (f *barrier) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if f.isOwnLog(name) {
		return f.createLog(name, c)
	}
	file, err := f.open(name, kindOf(name), func() (vfs.File, error) {
		if strings.HasPrefix(f.PathBase(name), "marker.") {
			return f.createMarker(name, c)
		}
		return f.FS.Create(name, c)
	})
	if err == nil && strings.HasSuffix(name, ".sst") {
		file = &tableFile{File: file}
	}
	if err == nil && c == compactionCategory {
		return &scratchFile{File: file, f: f}, nil
	}
	return file, err
}

// createMarker creates a file whose name identifies the current manifest. Pebble syncs the
// directory once, after it has also removed the former marker. If the file system does not keep the
// order of changes to a directory, a crash could leave a marker whose manifest is missing, or no
// marker.
func (f *barrier) createMarker(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if err := syncDir(f.FS, f.PathDir(name)); err != nil {
		return nil, err
	}
	file, err := f.FS.Create(name, c)
	if err != nil {
		return nil, err
	}
	if err := syncDir(f.FS, f.PathDir(name)); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// syncDir brings the entries of a directory to the disk.
func syncDir(fs vfs.FS, dir string) error {
	d, err := fs.OpenDir(dir)
	if err != nil {
		return err
	}
	err = d.Sync()
	return errors.Join(err, d.Close())
}

func (f *barrier) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return f.open(name, kindOf(name), func() (vfs.File, error) { return f.FS.OpenReadWrite(name, c, opts...) })
}

func (f *barrier) ReuseForWrite(oldname, newname string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return f.open(newname, kindOf(newname), func() (vfs.File, error) { return f.FS.ReuseForWrite(oldname, newname, c) })
}

func (f *barrier) OpenDir(name string) (vfs.File, error) {
	return f.open(name, kindDir, func() (vfs.File, error) { return f.FS.OpenDir(name) })
}

func (f *barrier) Link(oldname, newname string) error {
	return f.change(f.PathDir(newname), func() error {
		err := f.FS.Link(oldname, newname)
		// Pebble copies the file after other errors. But Linux reports a file system without hard links as EPERM.
		if errors.Is(err, os.ErrPermission) {
			return vfs.Copy(f.FS, oldname, newname)
		}
		return err
	})
}

func (f *barrier) Rename(oldname, newname string) error {
	return f.change(f.PathDir(newname), func() error { return f.FS.Rename(oldname, newname) })
}

func (f *barrier) MkdirAll(dir string, perm os.FileMode) error {
	return f.change(dir, func() error { return f.FS.MkdirAll(dir, perm) })
}

func (f *barrier) Remove(name string) error {
	if f.isOwnLog(name) {
		return f.pass(func() error { return f.retireLog(name) })
	}
	defer f.scratch.add(-f.measureScratchTable(name))
	return f.pass(func() error { return f.FS.Remove(name) })
}

func (f *barrier) RemoveAll(name string) error {
	return f.pass(func() error { return f.FS.RemoveAll(name) })
}

// Lock does nothing: the caller of Open holds the lock of the directory across
// instances.
func (f *barrier) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }

func (f *barrier) Unwrap() vfs.FS { return f.FS }

// syncLogs brings the written logs to the disk.
func (f *barrier) syncLogs() error {
	if err := f.syncJournal(); err != nil {
		return err
	}
	f.logMu.Lock()
	defer f.logMu.Unlock()
	for file := range f.dirty {
		if err := f.write(file.syncData); err != nil {
			return err
		}
		delete(f.dirty, file)
	}
	return nil
}
