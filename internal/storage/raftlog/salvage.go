package raftlog

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

// Database returns the latest opening of the database, for its verification. It is nil once the log is closed.
func (l *Log) Database() *pebbledb.DB {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.db
}

// Salvage returns the readable entries of the damaged log in dir, in order, and whether these are all.
func Salvage(fs vfs.FS, dir string) (entries []*raft.Log, isComplete bool, err error) {
	s, err := pebbledb.NewSalvage(fs, dir)
	if err != nil {
		return nil, false, err
	}
	found := entryMap{}
	if err = s.ReplayTables(found, []byte{keyEntry + 1}); err == nil {
		err = s.ReplayLogs(found)
	}
	for _, index := range slices.Sorted(maps.Keys(found)) {
		entries = append(entries, found[index])
	}
	return entries, s.IsComplete(), err
}

// entryMap is a pebbledb.Writer that collects entries by their index.
type entryMap map[uint64]*raft.Log

func (m entryMap) Set(key, value []byte) error {
	if key[0] != keyEntry {
		return nil
	}
	index := binary.BigEndian.Uint64(key[1:])
	m[index] = new(raft.Log)
	return decodeEntry(value, index, m[index])
}

// Delete does nothing, because entries are deleted only in ranges.
func (entryMap) Delete([]byte) error { return nil }

func (m entryMap) DeleteRange(r pebbledb.Range) error {
	maps.DeleteFunc(m, func(index uint64, _ *raft.Log) bool { return r.Contains(entryKey(index)) })
	return nil
}
