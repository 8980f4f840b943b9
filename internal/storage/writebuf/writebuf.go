// Package writebuf keeps the recent writes of a Pebble database in memory, so that a record that is deleted soon never
// reaches Pebble's index. The writes are durable nevertheless: each commit is stored as the value of one redo record.
// A flush writes the buffered records that still exist under their own keys, and deletes the redo records.
package writebuf

import (
	"bytes"
	"fmt"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/tidwall/btree"
)

// A buffer is flushed when it exceeds one of these limits. They bound its memory, the work of Recover, and the disk
// space that deleted records keep.
const (
	maxBytes   = 4 << 20
	maxRecords = 8192
	// maxRedoBytes limits one commit. A larger one would probably be written twice.
	maxRedoBytes = 1 << 20
)

// Buffer collects the writes to a database. It belongs to one goroutine, except for Committed.
type Buffer struct {
	db *pebble.DB
	// prefix is the first byte of the keys of redo records.
	prefix byte
	// work has all writes since the last flush, and redo has those since the last commit.
	work layer
	redo pebble.Batch
	// hasRedo: the database has redo records. lastRedo is the number of the last one that was written.
	hasRedo  bool
	lastRedo uint64

	mu        sync.RWMutex // guards committed
	committed layer
}

// layer has the writes that Pebble does not know yet. Once it is committed, it never changes.
type layer struct {
	records *btree.Map[string, record]
	// deleted are ranges that hide the keys in Pebble, but not those in records.
	deleted []keyRange
	// bytes counts the redo records, and the values in Pebble that are deleted.
	bytes int
}

// record is the last write to a key.
type record struct {
	value []byte
	// oldSize is the size of the value that a deletion removes, if it is known.
	oldSize   uint32
	isDeleted bool
	// isNew says that Pebble does not have the key, so a deletion need not be written.
	isNew bool
}

type keyRange struct{ lower, upper []byte }

func (r keyRange) contains(key []byte) bool {
	return bytes.Compare(r.lower, key) <= 0 && bytes.Compare(key, r.upper) < 0
}

// degree keeps the nodes of the tree small, because each commit copies those that it changes.
const degree = 16

func newLayer() layer { return layer{records: btree.NewMap[string, record](degree)} }

// clone takes constant time: both trees share their nodes until they change them.
func (l layer) clone() layer { return layer{l.records.Copy(), slices.Clip(l.deleted), l.bytes} }

// New returns an empty buffer. Redo records in the database require Load or Recover. No other key may begin with prefix.
func New(db *pebble.DB, prefix byte) *Buffer {
	return &Buffer{db: db, prefix: prefix, work: newLayer(), committed: newLayer()}
}

// Recover adds the writes of all redo records in db to pb, and then the deletion of these records.
func Recover(db *pebble.DB, prefix byte, pb *pebble.Batch) error {
	found := false
	err := Direct{db}.Scan([]byte{prefix}, []byte{prefix + 1}, false, func(key, value []byte) (bool, error) {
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
func (b *Buffer) Set(key, value []byte) { b.set(key, value, false) }

// Insert is Set for a key that is known not to exist. If the record is deleted before the next flush, Pebble never sees it.
func (b *Buffer) Insert(key, value []byte) { b.set(key, value, true) }

func (b *Buffer) set(key, value []byte, isNew bool) {
	_ = b.redo.Set(key, value, nil)
	name, r := string(key), record{value: append([]byte{}, value...), isNew: isNew}
	if old, ok := b.work.records.Set(name, r); ok && old.isNew != isNew {
		r.isNew = old.isNew
		b.work.records.Set(name, r)
	}
}

// MarkAbsent records that Get has not found a key. Until the next flush, no reader searches Pebble's tables for it again.
func (b *Buffer) MarkAbsent(key []byte) {
	if _, ok := b.work.records.Get(string(key)); !ok {
		b.work.records.Set(string(key), record{isDeleted: true, isNew: true})
	}
}

// Delete deletes a record, which need not exist.
func (b *Buffer) Delete(key []byte) { b.DeleteSized(key, 0) }

// DeleteSized is Delete for a value of a known size, which tells Pebble how much a compaction would free.
func (b *Buffer) DeleteSized(key []byte, size int) {
	_ = b.redo.Delete(key, nil)
	if old, ok := b.work.records.Delete(string(key)); ok && old.isNew {
		return
	}
	b.work.records.Set(string(key), record{isDeleted: true, oldSize: uint32(size)})
	b.work.bytes += size
}

// DeleteRange deletes the records from lower up to, but not including, upper. The next commit is a flush.
func (b *Buffer) DeleteRange(lower, upper []byte) {
	for _, e := range slices.Collect(b.work.entries(lower, upper, false)) {
		b.work.records.Delete(e.key)
	}
	b.work.deleted = append(b.work.deleted, keyRange{bytes.Clone(lower), bytes.Clone(upper)})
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
	b.mu.Lock()
	defer b.mu.Unlock()
	b.work = b.committed.clone()
	b.redo.Reset()
}

// Commit makes the writes since the last commit visible in Committed. If there are any, it calls write with one batch, which
// must be applied to the database. After an error of write, the buffer must not be used for further writes.
func (b *Buffer) Commit(write func(*pebble.Batch) error) error {
	size := b.redo.Len()
	switch {
	case len(b.work.deleted) > 0 || size > maxRedoBytes || b.work.bytes+size > maxBytes || b.work.records.Len() > maxRecords:
		return b.flush(write, true)
	case b.redo.Empty():
		return nil
	}
	b.work.bytes += size
	pb := b.db.NewBatch()
	defer func() { _ = pb.Close() }()
	_ = pb.Set(b.nextRedoKey(), b.redo.Repr(), nil)
	b.publish()
	return write(pb)
}

// Flush is Commit, after which Pebble has all records under their own keys, and no redo record.
func (b *Buffer) Flush(write func(*pebble.Batch) error) error { return b.flush(write, false) }

// flush implements Flush. With setsBase it leaves one empty redo record, so that the database has a Base.
func (b *Buffer) flush(write func(*pebble.Batch) error, setsBase bool) error {
	pb := b.db.NewBatch()
	defer func() { _ = pb.Close() }()
	b.work.appendTo(pb)
	if b.hasRedo {
		_ = pb.DeleteRange([]byte{b.prefix}, []byte{b.prefix + 1}, nil)
	}
	if b.hasRedo = false; setsBase {
		_ = pb.Set(b.nextRedoKey(), new(pebble.Batch).Repr(), nil)
	}
	b.publish() // first, because an older layer would hide a part of the batch
	if !pb.Empty() {
		if err := write(pb); err != nil {
			return err
		}
	}
	b.work = newLayer()
	b.publish()
	return nil
}

func (b *Buffer) publish() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.committed = b.work.clone()
	b.redo.Reset()
}

// appendTo adds the writes of the layer to a batch.
func (l layer) appendTo(pb *pebble.Batch) {
	for _, r := range l.deleted {
		_ = pb.DeleteRange(r.lower, r.upper, nil)
	}
	var key []byte
	l.records.Scan(func(name string, r record) bool {
		switch key = append(key[:0], name...); {
		case !r.isDeleted:
			_ = pb.Set(key, r.value, nil)
		case r.isNew: // see MarkAbsent
		case r.oldSize > 0:
			_ = pb.DeleteSized(key, r.oldSize, nil)
		default:
			_ = pb.Delete(key, nil)
		}
		return true
	})
}
