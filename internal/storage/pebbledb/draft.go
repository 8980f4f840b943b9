package pebbledb

import (
	"bytes"
	"io"

	"github.com/cockroachdb/pebble/v2"
)

// Draft collects writes for one batch, and reads the database as it will be after them. It belongs to the only goroutine that
// writes to the database. The methods that write copy their arguments, and Pebble returns no errors for them.
type Draft struct {
	db    *pebble.DB
	batch *pebble.Batch // nil until it is needed
	// finder and counter are the iterators of Find and Count, or nil. A search that continues from a neighbor is much cheaper than a new one.
	finder, counter *pebble.Iterator
	findLimit       []byte
}

// NewDraft returns an empty draft.
func NewDraft(db *DB) *Draft { return &Draft{db: db.DB} }

// Batch returns the batch, which is valid until Discard.
func (d *Draft) Batch() *pebble.Batch {
	if d.batch == nil {
		d.batch = d.db.NewIndexedBatch()
	}
	return d.batch
}

// IsEmpty reports whether nothing has been written.
func (d *Draft) IsEmpty() bool { return d.batch == nil || d.batch.Empty() }

// Set writes a record.
func (d *Draft) Set(key, value []byte) { _ = d.Batch().Set(key, value, nil) }

// Insert is Set for a key that is known not to exist.
func (d *Draft) Insert(key, value []byte) { d.Set(key, value) }

// Delete deletes a record, which need not exist.
func (d *Draft) Delete(key []byte) { _ = d.Batch().Delete(key, nil) }

// DeleteSized is Delete for a value of a known size, which tells Pebble how much a compaction would free.
func (d *Draft) DeleteSized(key []byte, size int) { _ = d.Batch().DeleteSized(key, uint32(size), nil) }

// ClearRange deletes the records from lower up to, but not including, upper. It deletes a few records one by one, because each
// deleted range slows all reads down until the next flush.
func (d *Draft) ClearRange(lower, upper []byte) {
	const few = 32
	found := 0
	err := d.Scan(lower, upper, false, func(key, value []byte) (bool, error) {
		d.DeleteSized(key, len(value))
		found++
		return found < few, nil
	})
	if err != nil || found == few {
		_ = d.Batch().DeleteRange(lower, upper, nil)
	}
}

// Get implements Reader.
func (d *Draft) Get(key []byte) ([]byte, io.Closer, error) { return d.Batch().Get(key) }

// Scan implements Reader. fn may write, and does not see those writes.
func (d *Draft) Scan(lower, upper []byte, backwards bool, fn func(key, value []byte) (bool, error)) error {
	return Direct{d.Batch()}.Scan(lower, upper, backwards, fn)
}

// refresh opens an iterator, or lets it see the latest writes.
func (d *Draft) refresh(it **pebble.Iterator, o *pebble.IterOptions) (err error) {
	if *it == nil {
		*it, err = d.Batch().NewIter(o)
	} else {
		(*it).SetOptions(o)
	}
	return err
}

// Find is Get for keys that are often neighbors, as those of a backlog are. It keeps Pebble's tables open until EndFinds. The value is
// valid until then, or until the next call.
func (d *Draft) Find(key []byte) (value []byte, exists bool, err error) {
	if err := d.refresh(&d.finder, &pebble.IterOptions{}); err != nil {
		return nil, false, err
	}
	// Without the limit, the search for a missing key would pass all deleted keys after it.
	d.findLimit = append(append(d.findLimit[:0], key...), 0)
	if d.finder.SeekGEWithLimit(key, d.findLimit) != pebble.IterValid || !bytes.Equal(d.finder.Key(), key) {
		return nil, false, d.finder.Error()
	}
	value, err = d.finder.ValueAndErr()
	return value, err == nil, err
}

// Count returns the number of records that Scan would show. Like Find, it keeps Pebble's tables open.
func (d *Draft) Count(lower, upper []byte) (n int, err error) {
	if err := d.refresh(&d.counter, &pebble.IterOptions{}); err != nil {
		return 0, err
	}
	it := d.counter
	for state := it.SeekGEWithLimit(lower, upper); state == pebble.IterValid && bytes.Compare(it.Key(), upper) < 0; state = it.NextWithLimit(upper) {
		n++
	}
	return n, it.Error()
}

// EndFinds releases the tables that Find and Count have opened.
func (d *Draft) EndFinds() {
	for _, it := range [...]**pebble.Iterator{&d.finder, &d.counter} {
		if *it != nil {
			_ = (*it).Close() // Find or Count has returned its error
			*it = nil
		}
	}
}

// Discard makes the draft empty.
func (d *Draft) Discard() {
	d.EndFinds()
	if d.batch != nil {
		_ = d.batch.Close() // it cannot fail
		d.batch = nil
	}
}
