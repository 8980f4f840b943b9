package writebuf

import (
	"errors"
	"io"
	"iter"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// Reader reads records. The caller must not change keys or values.
type Reader interface {
	// Get is that of pebble.Reader. The value is valid until the Closer is closed.
	Get(key []byte) ([]byte, io.Closer, error)
	// Scan calls fn with the records from lower up to, but not including, upper, until fn returns false or an error. It
	// shows the records of one moment. Key and value are valid until fn returns.
	Scan(lower, upper []byte, backwards bool, fn func(key, value []byte) (bool, error)) error
}

// Direct reads a database that has no redo records, or a snapshot of one.
type Direct struct{ pebble.Reader }

// Scan implements Reader.
func (d Direct) Scan(lower, upper []byte, backwards bool, fn func(key, value []byte) (bool, error)) error {
	it, err := d.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return err
	}
	return layer{}.merge(slices.Values([]entry{}), it, backwards, fn)
}

// Get implements Reader. It includes the writes since the last commit.
func (b *Buffer) Get(key []byte) ([]byte, io.Closer, error) { return b.work.get(b.db, key) }

// Scan implements Reader. It includes the writes since the last commit, and fn may write.
func (b *Buffer) Scan(lower, upper []byte, backwards bool, fn func(key, value []byte) (bool, error)) error {
	it, err := b.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return err
	}
	return b.work.merge(slices.Values(slices.Collect(b.work.entries(lower, upper, backwards))), it, backwards, fn)
}

// Committed returns a Reader for any goroutine. It shows the writes up to the last commit, and never waits for a write.
func (b *Buffer) Committed() Reader { return committedReader{b} }

type committedReader struct{ b *Buffer }

func (r committedReader) Get(key []byte) ([]byte, io.Closer, error) {
	r.b.mu.RLock()
	l := r.b.committed
	r.b.mu.RUnlock()
	return l.get(r.b.db, key)
}

func (r committedReader) Scan(lower, upper []byte, backwards bool, fn func(key, value []byte) (bool, error)) error {
	r.b.mu.RLock() // the layer and the iterator must be of the same moment
	l := r.b.committed
	it, err := r.b.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	r.b.mu.RUnlock()
	if err != nil {
		return err
	}
	return l.merge(l.entries(lower, upper, backwards), it, backwards, fn)
}

// inMemory is the Closer of a buffered value.
type inMemory struct{}

func (inMemory) Close() error { return nil }

func (l layer) get(db *pebble.DB, key []byte) ([]byte, io.Closer, error) {
	r, ok := l.records.Get(string(key))
	switch {
	case ok && !r.isDeleted:
		return r.value, inMemory{}, nil
	case ok || l.isInDeletedRange(key):
		return nil, nil, pebble.ErrNotFound
	}
	return db.Get(key)
}

func (l layer) isInDeletedRange(key []byte) bool {
	return slices.ContainsFunc(l.deleted, func(r keyRange) bool { return r.contains(key) })
}

// entry is a record with its key.
type entry struct {
	key string
	record
}

// entries yields the records of a range, including the deleted ones. The layer must not change meanwhile.
func (l layer) entries(lower, upper []byte, backwards bool) iter.Seq[entry] {
	return func(yield func(entry) bool) {
		if backwards {
			l.records.Descend(string(upper), func(key string, r record) bool {
				return key == string(upper) || key >= string(lower) && yield(entry{key, r})
			})
			return
		}
		l.records.Ascend(string(lower), func(key string, r record) bool { return key < string(upper) && yield(entry{key, r}) })
	}
}

// merge calls fn with the entries, and with those records of the iterator that the layer does not hide. It closes the iterator.
func (l layer) merge(entries iter.Seq[entry], it *pebble.Iterator, backwards bool, fn func(key, value []byte) (bool, error)) (err error) {
	defer func() { err = errors.Join(err, it.Close()) }()
	first, next := it.First, it.Next
	if backwards {
		first, next = it.Last, it.Prev
	}
	ok := first()
	for e := range entries {
		for ; ok && comesBefore(it.Key(), e.key, backwards); ok = next() {
			if more, err := l.visit(it, fn); !more || err != nil {
				return err
			}
		}
		if !ok && it.Error() != nil {
			return nil // Close returns the error
		}
		if !e.isDeleted {
			if more, err := fn([]byte(e.key), e.value); !more || err != nil {
				return err
			}
		}
		if ok && string(it.Key()) == e.key {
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
	if l.isInDeletedRange(it.Key()) {
		return true, nil
	}
	value, err := it.ValueAndErr()
	if err != nil {
		return false, err
	}
	return fn(it.Key(), value)
}
