package writebuf

import (
	"bytes"
	"errors"
	"io"
	"iter"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

// Get implements pebbledb.Reader. It includes the writes since the last commit.
func (b *Buffer) Get(key []byte) ([]byte, io.Closer, error) {
	var v version
	if r := b.index.byKey[string(key)]; r != nil {
		v = r.latest
	}
	return b.resolve(key, v, b.deleted)
}

// Find is Get for keys that are often neighbors, as those of a backlog are. It keeps Pebble's tables open until EndFinds or the
// next flush. The value is valid until then, or until the next call.
func (b *Buffer) Find(key []byte) (value []byte, exists bool, err error) {
	if r := b.index.byKey[string(key)]; r != nil && r.latest.state != unwritten {
		return r.latest.value, r.latest.state == present, nil
	}
	if b.deleted.contain(key) {
		return nil, false, nil
	}
	if b.finder == nil {
		if b.finder, err = b.db.NewIter(nil); err != nil {
			return nil, false, err
		}
	}
	if !b.moveFinder(key) {
		return nil, false, b.finder.Error()
	}
	value, err = b.finder.ValueAndErr()
	return value, err == nil, err
}

// minAscents is the number of ascending keys in a row after which Find expects the next key of Pebble. The sequences in the queue of
// a session are made of times, so two keys alone do not show that they are neighbors.
const minAscents = 8

// moveFinder reports whether Pebble has the key. A step to the next key is much cheaper than a search of all levels.
func (b *Buffer) moveFinder(key []byte) bool {
	it := b.finder
	// Without the limit, the search for a missing key would pass all deleted keys after it.
	b.findLimit = append(append(b.findLimit[:0], key...), 0)
	isFound := func(state pebble.IterValidityState) bool {
		return state == pebble.IterValid && bytes.Equal(it.Key(), key)
	}
	if it.Valid() && isLaterInRange(it.Key(), key) {
		b.ascents++
	} else {
		b.ascents = 0
	}
	if b.ascents >= minAscents || b.ascents > 0 && isSuccessor(it.Key(), key) {
		if isFound(it.NextWithLimit(b.findLimit)) {
			return true
		}
		b.ascents = 0
	}
	return isFound(it.SeekGEWithLimit(key, b.findLimit))
}

// isLaterInRange reports whether next is above key, and differs from it only in the eight bytes of a sequence at its end.
func isLaterInRange(key, next []byte) bool {
	return len(next) == len(key) && bytes.HasPrefix(next, key[:max(len(key)-8, 0)]) && bytes.Compare(key, next) < 0
}

// isSuccessor reports whether next differs from key only in that its last byte is one higher.
func isSuccessor(key, next []byte) bool {
	last := len(key) - 1
	return len(next) == len(key) && bytes.HasPrefix(next, key[:last]) && int(next[last]) == int(key[last])+1
}

// Count returns the number of records that Scan would show. Like Find, it keeps Pebble's tables open.
func (b *Buffer) Count(lower, upper []byte) (n int, err error) {
	if b.counter == nil {
		if b.counter, err = b.db.NewIter(nil); err != nil {
			return 0, err
		}
	}
	for _, e := range b.index.listLatest(lower, upper, false) {
		if e.state == present {
			n++
		}
	}
	it := b.counter
	it.SetBounds(lower, upper)
	for ok := it.SeekGE(lower); ok; ok = it.Next() {
		isBuffered := b.index.byKey[string(it.Key())] != nil
		if !isBuffered && !b.deleted.contain(it.Key()) {
			n++
		}
	}
	return n, it.Error()
}

// EndFinds releases the tables that Find and Count have opened.
func (b *Buffer) EndFinds() {
	if b.counter != nil {
		_ = b.counter.Close() // Count has returned its error
		b.counter = nil
	}
	if b.finder != nil {
		_ = b.finder.Close() // Find has returned its error
		b.finder = nil
	}
}

// Scan implements pebbledb.Reader. It includes the writes since the last commit, and fn may write.
func (b *Buffer) Scan(lower, upper []byte, backwards bool, fn func(key, value []byte) (bool, error)) error {
	it, err := b.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return err
	}
	return layer{slices.Values(b.index.listLatest(lower, upper, backwards)), b.deleted}.merge(it, backwards, fn)
}

// Committed returns a Reader for any goroutine. It shows the writes up to the last commit, and never waits for a write to the disk.
func (b *Buffer) Committed() pebbledb.Reader { return committedReader{b} }

type committedReader struct{ b *Buffer }

func (c committedReader) Get(key []byte) ([]byte, io.Closer, error) {
	x := &c.b.index
	var v version
	x.mu.Lock()
	if r := x.byKey[string(key)]; r != nil {
		v = r.committed
	}
	ranges := x.deleted
	x.mu.Unlock()
	return c.b.resolve(key, v, ranges)
}

func (c committedReader) Scan(lower, upper []byte, backwards bool, fn func(key, value []byte) (bool, error)) error {
	x := &c.b.index
	x.mu.Lock() // the layer and the iterator must be of the same moment
	l := layer{x.viewCommitted(lower, upper, backwards), x.deleted}
	it, err := c.b.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	x.mu.Unlock()
	if err != nil {
		return err
	}
	return l.merge(it, backwards, fn)
}

// resolve returns the value of a key of which the buffer has version v.
func (b *Buffer) resolve(key []byte, v version, ranges keyRanges) ([]byte, io.Closer, error) {
	switch {
	case v.state == present:
		return v.value, pebbledb.InMemory{}, nil
	case v.state != unwritten || ranges.contain(key):
		return nil, nil, pebble.ErrNotFound
	}
	return b.db.Get(key)
}

// layer has the writes to a range that Pebble does not know yet.
type layer struct {
	entries iter.Seq[entry]
	deleted keyRanges
}

// merge calls fn with the entries, and with those records of the iterator that the layer does not hide. It closes the iterator.
func (l layer) merge(it *pebble.Iterator, backwards bool, fn func(key, value []byte) (bool, error)) (err error) {
	defer func() { err = errors.Join(err, it.Close()) }()
	first, next := it.First, it.Next
	if backwards {
		first, next = it.Last, it.Prev
	}
	ok := first()
	for e := range l.entries {
		// Pebble's records before the entry are not in the buffer.
		for ; ok && comesBefore(it.Key(), e.key, backwards); ok = next() {
			if more, err := l.visit(it, fn); !more || err != nil {
				return err
			}
		}
		if !ok && it.Error() != nil {
			return nil // Close returns the error
		}
		if e.state == present {
			if more, err := fn([]byte(e.key), e.value); !more || err != nil {
				return err
			}
		}
		if ok && string(it.Key()) == e.key { // the entry has replaced or deleted this record
			ok = next()
		}
	}
	for ; ok; ok = next() {
		if more, err := l.visit(it, fn); !more || err != nil {
			return err
		}
	}
	return nil
}

func comesBefore(a []byte, b string, backwards bool) bool {
	if backwards {
		return string(a) > b
	}
	return string(a) < b
}

// visit calls fn with the present record of the iterator, unless it is in a deleted range.
func (l layer) visit(it *pebble.Iterator, fn func(key, value []byte) (bool, error)) (bool, error) {
	if l.deleted.contain(it.Key()) {
		return true, nil
	}
	value, err := it.ValueAndErr()
	if err != nil {
		return false, err
	}
	return fn(it.Key(), value)
}
