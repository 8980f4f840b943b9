package meta

import (
	"cmp"
	"errors"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/storage/raftlog"
)

// This file limits the log in bytes, on disk and in memory. Raft itself only counts entries.

const (
	// defaultTrailingBytes is the default of Config.TrailingBytes.
	defaultTrailingBytes = 32 << 20
	// cachedBytes limits the entries that stay in memory. The last one always does.
	cachedBytes = 4 << 20
)

// trimLog deletes the entries behind the newest snapshot that exceed Config.TrailingBytes. A large state keeps more, so that a
// member which has received one snapshot does not need the next one at once.
func (n *node) trimLog() error {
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

// GetLog implements raft.LogStore.
func (c *logCache) GetLog(index uint64, out *raft.Log) error {
	if e := c.findEntry(index); e != nil {
		*out = *e
		return nil
	}
	return c.Log.GetLog(index, out)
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
