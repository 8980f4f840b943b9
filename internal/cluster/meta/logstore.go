package meta

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/raftlog"
)

// cachedEntries is how many log entries stay in memory, whatever their size.
const cachedEntries = 256

// Disk stores the files of a Store. Tests use one that simulates a power failure.
type Disk interface {
	// FS has all files except the snapshots.
	FS() vfs.FS
	// OpenSnapshots opens the snapshots in a directory; the newest keep of them are retained.
	OpenSnapshots(dir string, keep int, log hclog.Logger) (raft.SnapshotStore, error)
}

// SystemDisk returns the disk of the operating system.
func SystemDisk() Disk { return osDisk{} }

type osDisk struct{}

// FS implements Disk.
func (osDisk) FS() vfs.FS { return vfs.Default }

// OpenSnapshots implements Disk. It removes incomplete snapshots of former processes, which Raft
// would leave on the disk.
func (osDisk) OpenSnapshots(dir string, keep int, log hclog.Logger) (raft.SnapshotStore, error) {
	unfinished, err := fs.Glob(os.DirFS(dir), "snapshots/*.tmp")
	for _, name := range unfinished {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, name)))
	}
	if err != nil {
		return nil, fmt.Errorf("removing unfinished metadata snapshots: %w", err)
	}
	s, err := raft.NewFileSnapshotStoreWithLogger(dir, keep, log)
	if err != nil {
		return nil, fmt.Errorf("opening metadata snapshots: %w", err)
	}
	return s, nil
}

// ConvertLogs calls convert for each place in Config.Dir where the first release may have left a Raft log, with the directory for
// its present form. It has to precede Open and a Repair.
func ConvertLogs(dir string, convert func(old, converted string) error) error {
	for _, name := range []string{raftDir, preJoinDir} {
		old := filepath.Join(dir, name, formerLogDir)
		if err := convert(old, filepath.Join(dir, name, logDir)); err != nil {
			return fmt.Errorf("could not convert the metadata log in %s: %w", old, err)
		}
	}
	return nil
}

// openLog opens the Raft log of a metadata directory, which it creates if necessary. c has everything except for the directory
// of the log.
func openLog(dir string, c raftlog.Config) (*raftlog.Log, error) {
	if err := atomicfile.MkdirAll(c.FS, dir, 0o700); err != nil {
		return nil, fmt.Errorf("opening metadata log: %w", err)
	}
	if err := blockFormerLog(c.FS, c.FS.PathJoin(dir, formerLogDir)); err != nil {
		return nil, fmt.Errorf("opening metadata log: %w", err)
	}
	c.Dir = c.FS.PathJoin(dir, logDir)
	return raftlog.Open(c)
}

// blockFormerLog puts a file where the first release expects the directory of its log. If that release is started by mistake, it
// then ends with an error. With an empty log it would have lost its votes.
func blockFormerLog(disk vfs.FS, path string) error {
	const notice = "The Raft log is in the directory %q beside this file. Releases that look for it here cannot read it.\n"
	info, err := disk.Stat(path)
	if err != nil {
		return atomicfile.Replace(disk, path, fmt.Appendf(nil, notice, logDir))
	}
	if info.IsDir() {
		return fmt.Errorf("%s has the log of an earlier release, which was not converted", path)
	}
	return nil
}

// dropOutdatedLog empties a log that ends before the newest snapshot. That happens if the process
// ended just after it had received the snapshot, or before lazy entries were on the disk. New entries would leave a gap in such a log.
func dropOutdatedLog(l raft.LogStore, snaps raft.SnapshotStore) error {
	list, err := snaps.List()
	if err != nil || len(list) == 0 {
		return err
	}
	first, err := l.FirstIndex()
	last, err2 := l.LastIndex()
	if err := errors.Join(err, err2); err != nil || last == 0 || last >= list[0].Index {
		return err
	}
	return l.DeleteRange(first, last)
}
