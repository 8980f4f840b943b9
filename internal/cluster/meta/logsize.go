package meta

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/storage/raftlog"
)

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
