package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

// The first byte of a key is the kind of the record.
const (
	keyEntry  = 'e' // index, big endian: an entry
	keyStable = 's' // name: a value of the stable store
)

func entryKey(index uint64) []byte { return binary.BigEndian.AppendUint64([]byte{keyEntry}, index) }

func stableKey(name []byte) []byte { return append([]byte{keyStable}, name...) }

// An entry is its format, type, term and time, the length of its extensions, these
// and the data.
const (
	entryFormat = 1
	entryHeader = 1 + 1 + 8 + 8 + 4
)

// putEntry encodes an entry where the batch keeps it.
func putEntry(b *pebble.Batch, e *raft.Log) error {
	op := b.SetDeferred(9, entryHeader+len(e.Extensions)+len(e.Data))
	op.Key[0] = keyEntry
	binary.BigEndian.PutUint64(op.Key[1:], e.Index)
	v := op.Value
	v[0], v[1] = entryFormat, byte(e.Type)
	binary.BigEndian.PutUint64(v[2:], e.Term)
	at := int64(0)
	if !e.AppendedAt.IsZero() {
		at = e.AppendedAt.UnixNano()
	}
	binary.BigEndian.PutUint64(v[10:], uint64(at))
	binary.BigEndian.PutUint32(v[18:], uint32(len(e.Extensions)))
	copy(v[entryHeader:], e.Extensions)
	copy(v[entryHeader+len(e.Extensions):], e.Data)
	return op.Finish()
}

// decodeEntry copies an entry: v belongs to the database.
func decodeEntry(v []byte, index uint64, e *raft.Log) error {
	if len(v) < entryHeader || v[0] != entryFormat || uint64(len(v)-entryHeader) < uint64(binary.BigEndian.Uint32(v[18:])) {
		return fmt.Errorf("entry %d: %w", index, ErrCorrupt)
	}
	*e = raft.Log{Index: index, Type: raft.LogType(v[1]), Term: binary.BigEndian.Uint64(v[2:])}
	if at := int64(binary.BigEndian.Uint64(v[10:])); at != 0 {
		e.AppendedAt = time.Unix(0, at)
	}
	n := binary.BigEndian.Uint32(v[18:])
	rest := append([]byte(nil), v[entryHeader:]...)
	if n > 0 {
		e.Extensions = rest[:n:n]
	}
	e.Data = rest[n:]
	return nil
}

// deleteEntries drops the entries from and to, and those between.
func deleteEntries(b *pebble.Batch, from, to uint64) error {
	return b.DeleteRange(entryKey(from), entryKey(to+1), nil)
}

// load reads the part that is kept in memory: the bounds of the log and the stable store.
func load(db *pebbledb.DB) (first, last uint64, stable map[string][]byte, err error) {
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: []byte{keyEntry}, UpperBound: []byte{keyEntry + 1}})
	if err != nil {
		return 0, 0, nil, err
	}
	if it.First() {
		first = binary.BigEndian.Uint64(it.Key()[1:])
	}
	if it.Last() {
		last = binary.BigEndian.Uint64(it.Key()[1:])
	}
	if err := it.Close(); err != nil {
		return 0, 0, nil, err
	}
	stable = map[string][]byte{}
	it, err = db.NewIter(&pebble.IterOptions{LowerBound: []byte{keyStable}, UpperBound: []byte{keyStable + 1}})
	if err != nil {
		return 0, 0, nil, err
	}
	for ok := it.First(); ok; ok = it.Next() {
		v, err := it.ValueAndErr()
		if err != nil {
			return 0, 0, nil, errors.Join(err, it.Close())
		}
		stable[string(it.Key()[1:])] = append([]byte(nil), v...)
	}
	return first, last, stable, it.Close()
}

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
