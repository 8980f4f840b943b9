package pebbledb

import (
	"errors"
	"io"

	"github.com/cockroachdb/pebble/v2"
)

// Reader reads records. The caller must not change keys or values.
type Reader interface {
	// Get is that of pebble.Reader. The value is valid until the Closer is closed.
	Get(key []byte) ([]byte, io.Closer, error)
	// Scan calls fn with the records from lower up to, but not including, upper, until fn returns false or an error. Key and
	// value are valid until fn returns.
	Scan(lower, upper []byte, backwards bool, fn func(key, value []byte) (bool, error)) error
}

// InMemory is the Closer of a value that Pebble does not hold.
type InMemory struct{}

// Close does nothing.
func (InMemory) Close() error { return nil }

// Direct is a Reader for a database, a snapshot or an indexed batch. A scan shows the records of one moment.
type Direct struct{ pebble.Reader }

// Scan implements Reader.
func (d Direct) Scan(lower, upper []byte, backwards bool, fn func(key, value []byte) (bool, error)) error {
	it, err := d.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return err
	}
	_, err = Visit(it, backwards, fn)
	return err
}

// Visit is Reader.Scan for an iterator, which it closes. It reports whether fn has asked for more records.
func Visit(it *pebble.Iterator, backwards bool, fn func(key, value []byte) (bool, error)) (more bool, err error) {
	first, next := it.First, it.Next
	if backwards {
		first, next = it.Last, it.Prev
	}
	more = true
	for ok := first(); ok; ok = more && err == nil && next() {
		var value []byte
		if value, err = it.ValueAndErr(); err == nil {
			more, err = fn(it.Key(), value)
		}
	}
	if closeErr := it.Close(); closeErr != nil {
		err = errors.Join(err, closeErr)
	}
	return more && err == nil, err
}

// maxReusedBytes is the size up to which the memory of a batch is used again. Pebble keeps a larger batch as a memory table.
const maxReusedBytes = 4 << 20

// NewBatch returns a batch with room for size bytes. Unlike Pebble's default, it reuses the memory of large batches too.
func NewBatch(db *pebble.DB, size int) *pebble.Batch {
	return db.NewBatchWithSize(size, pebble.WithMaxRetainedSizeBytes(maxReusedBytes))
}
