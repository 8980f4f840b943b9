package pebbledb

import (
	"bytes"
	"context"
	"errors"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/sstable/block/blockkind"
	"github.com/cockroachdb/pebble/v2/sstable/colblk"
	"github.com/cockroachdb/pebble/v2/sstable/rowblk"
)

// Range has the keys from Lower up to, but not including, Upper.
type Range struct{ Lower, Upper []byte }

// AllKeys returns a range with every key that this program uses.
func AllKeys() Range { return Range{[]byte{0}, []byte{0xff}} }

// Contains reports whether a key is in the range.
func (r Range) Contains(key []byte) bool {
	return bytes.Compare(r.Lower, key) <= 0 && bytes.Compare(key, r.Upper) < 0
}

// successor returns the smallest key above key.
func successor(key []byte) []byte { return append(bytes.Clone(key), 0) }

// version is the newest write to a key in one table. Its bytes are valid until the next one is read.
type version struct {
	key, value []byte
	seq        pebble.SeqNum
	isDeleted  bool
}

// deletedRange hides the versions below seq.
type deletedRange struct {
	Range
	seq pebble.SeqNum
}

// readVersions passes the readable keys within bounds to yield until it returns false, and returns the ranges of the damaged blocks.
func (t *table) readVersions(bounds Range, yield func(version) bool) (holes []Range, err error) {
	var separators [][]byte
	for from := bounds.Lower; ; {
		failedAt, err := t.readFrom(from, yield)
		if err == nil || t.file.err != nil {
			return holes, err
		}
		if holes == nil {
			separators, _ = t.listSeparators() // without them, the rest of the table is one hole
		}
		for len(separators) > 0 && bytes.Compare(separators[0], failedAt) < 0 {
			separators = separators[1:]
		}
		if len(separators) == 0 {
			return append(holes, Range{failedAt, bounds.Upper}), nil
		}
		from = successor(separators[0])
		holes = append(holes, Range{failedAt, from})
	}
}

// readFrom reads up to the end of the table or the next damaged block. It returns the smallest key that it has not covered.
func (t *table) readFrom(from []byte, yield func(version) bool) (next []byte, err error) {
	it, err := t.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
	if err != nil {
		return from, err
	}
	defer func() { _ = it.Close() }() // it repeats the error of the iteration
	next = bytes.Clone(from)
	for kv := it.SeekGE(from, 0); kv != nil; kv = it.Next() {
		if bytes.Compare(kv.K.UserKey, next) < 0 { // an older version
			continue
		}
		v := version{key: kv.K.UserKey, seq: kv.SeqNum()}
		v.isDeleted = kv.Kind() != pebble.InternalKeyKindSet && kv.Kind() != pebble.InternalKeyKindSetWithDelete
		if v.value, _, err = kv.Value(nil); err != nil || !yield(v) {
			return next, err
		}
		next = append(append(next[:0], v.key...), 0)
	}
	return next, it.Error()
}

// listSeparators returns an upper bound of the keys in each data block.
func (t *table) listSeparators() (separators [][]byte, err error) {
	layout, err := t.Layout()
	if err != nil {
		return nil, err
	}
	for _, handle := range layout.Index {
		var it block.IndexBlockIterator = new(rowblk.IndexIter)
		if layout.Format.BlockColumnar() {
			it = new(colblk.IndexIter)
		}
		b, err := t.BlockReader().Read(context.Background(), block.NoReadEnv, nil, handle, blockkind.Index,
			func(*block.Metadata, []byte) error { return nil })
		if err != nil {
			return nil, err
		}
		err = it.Init(t.Comparer, b.BlockData(), sstable.NoTransforms)
		for ok := err == nil && it.First(); ok; ok = it.Next() {
			separators = append(separators, bytes.Clone(it.Separator()))
		}
		err = errors.Join(err, it.Close())
		if b.Release(); err != nil {
			return nil, err
		}
	}
	return separators, nil
}

func (t *table) listDeletedRanges() (list []deletedRange, err error) {
	it, err := t.NewRawRangeDelIter(context.Background(), sstable.NoFragmentTransforms, sstable.NoReadEnv)
	if err != nil || it == nil {
		return nil, err
	}
	defer it.Close()
	span, err := it.First()
	for ; span != nil; span, err = it.Next() {
		list = append(list, deletedRange{Range{bytes.Clone(span.Start), bytes.Clone(span.End)}, span.LargestSeqNum()})
	}
	return list, err
}
