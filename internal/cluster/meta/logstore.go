package meta

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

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

// The log is limited in bytes, on disk and in memory. Raft itself only counts entries.

const (
	// defaultTrailingBytes is the default of Config.TrailingBytes.
	defaultTrailingBytes = 32 << 20
	// cachedBytes limits the entries that stay in memory. The last one always does.
	cachedBytes = 4 << 20
	// maxQueuedData is the size up to which Raft gets an entry from the disk with its data.
	maxQueuedData = 1 << 10
	// maxAppendBytes is the size from which a request to a follower gets no further entry.
	maxAppendBytes = maxAppendEntries * maxBatchBytes
)

// trimLog deletes the entries behind the newest snapshot that exceed Config.TrailingBytes. A large state keeps more, so that a
// member which has received one snapshot does not need the next one at once.
func (n *raftNode) trimLog() error {
	list, err := n.snaps.List()
	if err != nil || len(list) == 0 {
		return err
	}
	room := max(cmp.Or(n.store.cfg.TrailingBytes, defaultTrailingBytes), list[0].Size/2)
	for index := list[0].Index - 1; ; index-- { // the snapshot's own entry stays, so the log does not become empty
		var e raft.Log
		if err := n.log.GetLog(index, &e); errors.Is(err, raft.ErrLogNotFound) {
			return nil
		} else if err != nil {
			return err
		}
		room -= int64(len(e.Data))
		if room < 0 {
			return n.log.DeleteRange(0, index)
		}
	}
}

// logCache keeps the newest entries in memory, for the followers and the state machine.
type logCache struct {
	*raftlog.Log

	mu      sync.Mutex  // guards the fields below
	entries []*raft.Log // without gaps
	bytes   int
}

// GetLog implements raft.LogStore. It omits the data of large commands that are only on disk. Raft reads up to 8,192 entries
// ahead of the state machine whatever their size, which after a crash is the whole log. Raft passes commands only to raftNode.Apply
// and transport.AppendEntries, and both call completeEntry.
func (c *logCache) GetLog(index uint64, out *raft.Log) error {
	if e := c.findEntry(index); e != nil {
		*out = *e
		return nil
	}
	err := c.Log.GetLog(index, out)
	if err == nil && out.Type == raft.LogCommand && len(out.Data) > maxQueuedData {
		out.Data, out.Extensions = nil, slices.Clone(out.Extensions) // both may be parts of one buffer
	}
	return err
}

// completeEntry returns e with the data that logCache.GetLog has omitted.
func (n *raftNode) completeEntry(e *raft.Log) (*raft.Log, error) {
	if e.Type != raft.LogCommand || len(e.Data) > 0 {
		return e, nil
	}
	whole := new(raft.Log)
	if err := n.log.GetLog(e.Index, whole); err != nil {
		return nil, fmt.Errorf("reading entry %d of the metadata log: %w", e.Index, err)
	}
	if whole.Term != e.Term {
		return nil, fmt.Errorf("entry %d of the metadata log was replaced by another leader", e.Index)
	}
	return whole, nil
}

// completeRequest completes the entries of a request, and removes those beyond maxAppendBytes. Raft continues behind the last
// entry that the request has after the call.
func (n *raftNode) completeRequest(req *raft.AppendEntriesRequest) error {
	size := 0
	for i, e := range req.Entries {
		if size >= maxAppendBytes {
			req.Entries = req.Entries[:i]
			break
		}
		whole, err := n.completeEntry(e)
		if err != nil {
			return err
		}
		req.Entries[i] = whole
		size += len(whole.Data)
	}
	return nil
}

func (c *logCache) findEntry(index uint64) *raft.Log {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n := len(c.entries); n == 0 || index < c.entries[0].Index || index > c.entries[n-1].Index {
		return nil
	}
	return c.entries[index-c.entries[0].Index]
}

// StoreLog implements raft.LogStore.
func (c *logCache) StoreLog(e *raft.Log) error { return c.StoreLogs([]*raft.Log{e}) }

// StoreLogs implements raft.LogStore.
func (c *logCache) StoreLogs(entries []*raft.Log) error {
	if err := c.Log.StoreLogs(entries); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range entries {
		c.entries, c.bytes = append(c.entries, e), c.bytes+len(e.Data)
	}
	old := 0
	for old < len(c.entries)-1 && (c.bytes > cachedBytes || len(c.entries)-old > cachedEntries) {
		c.bytes -= len(c.entries[old].Data)
		old++
	}
	c.entries = slices.Delete(c.entries, 0, old)
	return nil
}

// DeleteRange implements raft.LogStore.
func (c *logCache) DeleteRange(from, to uint64) error {
	c.mu.Lock()
	c.entries, c.bytes = nil, 0
	c.mu.Unlock()
	return c.Log.DeleteRange(from, to)
}
