package formerlog

import (
	"errors"
	"log/slog"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/raftlog"
)

// convertBytes is how much of a former log is copied with one write.
const convertBytes = 4 << 20

// Convert copies the former log in the directory old, if there is one, to a new one at whole: it renames the
// complete copy, and then removes the former log. After a crash at any step it can be called again.
// check gets the former log first, and can refuse the conversion before anything has changed.
func Convert(fs vfs.FS, old, whole string, check func(*Log) error, log *slog.Logger) error {
	info, err := fs.Stat(old)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil || !info.IsDir() {
		return err
	}
	if !atomicfile.Exists(fs, whole) {
		if err := copyLog(fs, old, whole, check, log); err != nil {
			return err
		}
	}
	return fs.RemoveAll(old)
}

// copyLog makes the log at whole from the former one, if there is one.
func copyLog(fs vfs.FS, old, whole string, check func(*Log) error, log *slog.Logger) (err error) {
	from, err := Open(old)
	if err != nil || from == nil {
		return err
	}
	defer func() { err = errors.Join(err, from.Close()) }()
	if err := check(from); err != nil {
		return err
	}
	part := whole + ".new"
	if err := fs.RemoveAll(part); err != nil {
		return err
	}
	to, err := raftlog.Open(raftlog.Config{FS: fs, Dir: part, Logger: log})
	if err != nil {
		return err
	}
	to.Stop() // with a full disk the start fails instead of waiting for space
	err = copyEntries(from, to)
	if last, _ := to.LastIndex(); err == nil {
		log.Info("converted the metadata log from the format of an earlier release", "last", last)
	}
	if err = errors.Join(err, to.Close()); err != nil {
		return err
	}
	if err := fs.Rename(part, whole); err != nil {
		return err
	}
	return atomicfile.SyncDir(fs, fs.PathDir(whole))
}

func copyEntries(from *Log, to *raftlog.Log) error {
	for k, v := range from.Stable {
		if err := to.Set([]byte(k), v); err != nil {
			return err
		}
	}
	var entries []*raft.Log
	size := 0
	err := from.Entries(func(e *raft.Log) (err error) {
		entries = append(entries, e)
		size += len(e.Data)
		if size >= convertBytes {
			err = to.StoreLogs(entries)
			entries, size = nil, 0
		}
		return err
	})
	if err != nil {
		return err
	}
	return to.StoreLogs(entries)
}
