package pebbledb

import (
	"errors"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// An fsync is faster in a file whose blocks are already allocated. Pebble therefore preallocates its logs, and keeps about six of them
// for reuse. With memory tables of 8 MiB, a store that has been idle would take 50 MB for them within its next few writes, which is
// most of the space that a full disk has left for deletions. So the barrier reuses the logs instead, and only while the disk has room.

const (
	// roomyBytes is the free space from which logs are preallocated and reused.
	roomyBytes = 256 << 20
	// maxSpareLogs covers a flush of several memory tables, which is common under load.
	maxSpareLogs = maxMemTables
)

// logDeleter makes Pebble delete its obsolete logs. Pebble reuses none if its cleaner has an unexported method of ArchiveCleaner,
// whose other methods are hidden here by the less deeply embedded DeleteCleaner.
type logDeleter struct {
	pebble.DeleteCleaner
	archiving
}

type archiving struct{ pebble.ArchiveCleaner }

// spareLogs are the obsolete logs that become the next ones. The oldest is always reused or deleted first, because a salvage
// without a manifest expects no gap after the oldest log.
type spareLogs struct {
	mu    sync.Mutex // guards the fields below
	paths []string   // oldest first
	// first is the number of the first log of this opening, or 0. Older logs may be damaged or torn, so they are not reused.
	first uint64
}

// take returns the spare log for a new log with some number, or "" if there is none.
func (s *spareLogs) take(number uint64) (path string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.first == 0 {
		s.first = number
	}
	if len(s.paths) > 0 {
		path, s.paths = s.paths[0], s.paths[1:]
	}
	return path
}

// add offers an obsolete log, and returns those that have to be deleted.
func (s *spareLogs) add(path string, number uint64, isRoomy bool) (unwanted []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.paths = append(s.paths, path)
	kept := min(len(s.paths), maxSpareLogs)
	if !isRoomy || s.first == 0 || number < s.first {
		kept = 0
	}
	cut := len(s.paths) - kept
	unwanted, s.paths = s.paths[:cut], s.paths[cut:]
	return unwanted
}

// isRoomy is also true for a file system that does not report its space.
func (f *barrier) isRoomy() bool {
	du, err := f.GetDiskUsage(f.dir)
	return err != nil || du.AvailBytes >= roomyBytes
}

// isOwnLog is false for the logs of a checkpoint.
func (f *barrier) isOwnLog(name string) bool {
	return kindOf(name) == kindLog && f.synced.numberOf(name) != 0
}

// createLog opens a new log, in the file of a spare one if there is one.
func (f *barrier) createLog(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if f.dropsLogs.Load() {
		file, err := f.open(name, kindLog, func() (vfs.File, error) { return f.FS.Create(name, c) })
		return droppedLog{file}, err
	}
	var allocated int64
	file, err := f.open(name, kindLog, func() (vfs.File, error) {
		spare := f.spares.take(f.synced.numberOf(name))
		if spare == "" {
			return f.FS.Create(name, c)
		}
		info, err := f.Stat(spare)
		if err != nil {
			return nil, err
		}
		allocated = info.Size()
		return f.FS.ReuseForWrite(spare, name, c)
	})
	if log, ok := file.(*barrierFile); ok && f.extend > 0 {
		log.end = allocated
	}
	return file, err
}

// retireLog deletes an obsolete log, or keeps it as a spare one.
func (f *barrier) retireLog(name string) (err error) {
	for _, path := range f.spares.add(name, f.synced.numberOf(name), !f.dropsLogs.Load() && f.isRoomy()) {
		err = errors.Join(err, f.FS.Remove(path))
	}
	return err
}
