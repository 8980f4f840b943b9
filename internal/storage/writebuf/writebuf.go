// Package writebuf keeps the recent writes of a Pebble database in memory, so that a record that is deleted soon never
// reaches Pebble's index. The writes are durable nevertheless: each commit is stored as the value of one redo record.
// A flush writes the buffered records that still exist under their own keys, except for young ones, and deletes the redo records.
//
// The package keeps one invariant. After each commit, these two views of the database are equal:
//
//   - Pebble's records, overlaid with the buffer. Readers use this one.
//   - Pebble's records, overlaid with the redo records in their order. Load and Recover use this one after a crash.
//
// A redo record cannot express the deletion of a range, so a commit with one is always a flush.
package writebuf

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

// A buffer is flushed when it exceeds one of these limits. They bound its memory, the work of Recover, and the disk
// space that deleted records keep.
const (
	maxBytes   = 6 << 20
	maxRecords = 16384
	// maxRedoBytes limits one commit. A larger one would probably be written twice.
	maxRedoBytes = 1 << 20
)

// Buffer collects the writes to a database. It belongs to one goroutine, except for Committed.
type Buffer struct {
	db *pebble.DB
	// prefix is the first byte of the keys of redo records.
	prefix byte
	index  index
	arena  arena
	// deleted are the ranges that hide the keys in Pebble, including those that are not committed yet. They never hide a record of
	// the index, which is always the later write. Readers share the array, so it is only replaced, and never changed.
	deleted keyRanges

	// changed has the records that were written since the last commit, and changedBytes is the size of those writes.
	// A record is in it once, exactly while its isChanged is set.
	changed      []*record
	changedBytes int
	// writtenBytes counts the committed writes since the last flush, and freedBytes the values in Pebble that are deleted.
	writtenBytes, freedBytes int
	// isFlushRequested: see RequestFlush.
	isFlushRequested bool

	// finder is the iterator of Find, or nil, and findLimit is memory for its searches. An iterator shows Pebble as it was when the
	// iterator was opened. That stays correct, because only a flush changes records under their own keys, and it closes both iterators.
	finder    *pebble.Iterator
	findLimit []byte
	ascents   int // the calls of Find in a row whose keys ascended
	// counter is the iterator of Count, or nil.
	counter *pebble.Iterator

	// hasRedo: the database has redo records. lastRedo is the number of the last one that was written. It never falls, so the
	// order of the keys is that of the commits.
	hasRedo  bool
	lastRedo uint64
}

// New returns an empty buffer. Redo records in the database require Load or Recover. No other key may begin with prefix.
func New(db *pebble.DB, prefix byte) *Buffer {
	b := &Buffer{db: db, prefix: prefix}
	b.index.keepOnly(nil)
	return b
}

// Recover adds the writes of all redo records in db to pb, and then the deletion of these records.
func Recover(db *pebble.DB, prefix byte, pb *pebble.Batch) error {
	found := false
	err := pebbledb.Direct{Reader: db}.Scan([]byte{prefix}, []byte{prefix + 1}, false, func(key, value []byte) (bool, error) {
		found = true
		var writes pebble.Batch
		err := writes.SetRepr(value)
		if err == nil {
			err = pb.Apply(&writes, nil)
		}
		if err != nil {
			return false, fmt.Errorf("redo record %x: %w", key[1:], err)
		}
		return true, nil
	})
	if err != nil || !found {
		return err
	}
	return pb.DeleteRange([]byte{prefix}, []byte{prefix + 1}, nil)
}

// The methods that write copy their arguments. A pebble.Batch without an index returns no errors.

// Set writes a record.
func (b *Buffer) Set(key, value []byte) {
	b.write(key, version{value: b.arena.copyValue(value), state: present}, false)
}

// Insert is Set for a key that is known not to exist. If the record is deleted before the next flush, Pebble never sees it.
func (b *Buffer) Insert(key, value []byte) {
	b.write(key, version{value: b.arena.copyValue(value), state: present}, true)
}

// framingBytes is about what a write takes in a redo record besides its key and value.
const framingBytes = 3

// write replaces the latest version of a key. isNew matters only if the buffer does not have the key.
func (b *Buffer) write(key []byte, v version, isNew bool) *record {
	r := b.index.byKey[string(key)]
	if r == nil {
		r = b.index.add(b.arena.copyKey(key), isNew)
	}
	if !r.isChanged {
		r.isChanged, b.changed = true, append(b.changed, r)
	}
	r.latest = v
	b.changedBytes += len(key) + len(v.value) + framingBytes
	return r
}

// Delete deletes a record, which need not exist.
func (b *Buffer) Delete(key []byte) { b.DeleteSized(key, 0) }

// DeleteSized is Delete for a value of a known size, which tells Pebble how much a compaction would free.
func (b *Buffer) DeleteSized(key []byte, size int) {
	if r := b.write(key, version{size: uint32(size), state: deleted}, false); !r.isNew {
		b.freedBytes += size
	}
}

// DeleteRange deletes the records from lower up to, but not including, upper. The next commit is a flush.
func (b *Buffer) DeleteRange(lower, upper []byte) {
	// The range will hide only the keys in Pebble, so the buffered ones are deleted one by one.
	for _, e := range b.index.listLatest(lower, upper, false) {
		if e.state == present {
			b.Delete([]byte(e.key))
		}
	}
	b.deleted = append(slices.Clip(b.deleted), keyRange{bytes.Clone(lower), bytes.Clone(upper)})
}

// ClearRange is DeleteRange for a range that is usually small. It deletes a few records one by one, which needs no flush.
func (b *Buffer) ClearRange(lower, upper []byte) {
	const few = 32
	found := 0
	err := b.Scan(lower, upper, false, func(key, value []byte) (bool, error) {
		b.DeleteSized(key, len(value))
		found++
		return found < few, nil
	})
	if err != nil || found == few {
		b.DeleteRange(lower, upper)
	}
}

// Discard undoes the writes since the last commit.
func (b *Buffer) Discard() {
	b.index.undo(b.changed)
	b.deleted = b.index.deleted
	b.forgetChanges()
}

// Commit makes the writes since the last commit visible in Committed. If there are any, it calls write with one batch, which
// must be applied to the database. After an error of write, the buffer must not be used for further writes.
func (b *Buffer) Commit(write func(*pebble.Batch) error) error {
	isFull := b.writtenBytes+b.freedBytes+b.changedBytes > maxBytes || len(b.index.byKey) > maxRecords
	// A flush includes the changes, so they need no redo record of their own.
	if isFull || b.isFlushRequested || len(b.deleted) > 0 || b.changedBytes > maxRedoBytes {
		return b.flush(write, true)
	}
	pb := pebbledb.NewBatch(b.db, 0) // its one write sets the size
	defer func() { _ = pb.Close() }()
	// The redo record comes before publish, which forgets the former versions that needsRedo compares.
	if slices.ContainsFunc(b.changed, (*record).needsRedo) {
		b.appendRedo(pb, b.changed)
	}
	b.publish()
	if pb.Empty() {
		return nil
	}
	return write(pb)
}

func (b *Buffer) publish() {
	b.index.commit(b.changed, b.deleted)
	b.writtenBytes += b.changedBytes
	b.forgetChanges()
}

func (b *Buffer) forgetChanges() {
	clear(b.changed)
	b.changed, b.changedBytes = b.changed[:0], 0
}
