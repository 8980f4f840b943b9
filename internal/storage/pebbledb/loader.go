package pebbledb

import "github.com/cockroachdb/pebble/v2"

// loadBytes is the size of the batches of a Loader.
const loadBytes = 1 << 20

// Loader is a Writer that fills a new database. Its writes are visible and durable after Sync.
type Loader struct {
	db    *DB
	batch *pebble.Batch
}

// NewLoader returns a Loader for db.
func NewLoader(db *DB) *Loader { return &Loader{db, db.NewBatch()} }

// The methods of a pebble.Batch without an index return no errors.

// Set implements Writer.
func (l *Loader) Set(key, value []byte) error {
	_ = l.batch.Set(key, value, nil)
	return l.writeIfFull()
}

// Delete implements Writer.
func (l *Loader) Delete(key []byte) error {
	_ = l.batch.Delete(key, nil)
	return l.writeIfFull()
}

// DeleteRange implements Writer.
func (l *Loader) DeleteRange(r Range) error {
	_ = l.batch.DeleteRange(r.Lower, r.Upper, nil)
	return l.writeIfFull()
}

// Sync waits until all writes are on the disk.
func (l *Loader) Sync() error {
	_ = l.batch.LogData(nil, nil) // Pebble does not sync for an empty batch
	return l.write(pebble.Sync)
}

func (l *Loader) writeIfFull() error {
	if l.batch.Len() < loadBytes {
		return nil
	}
	return l.write(pebble.NoSync)
}

func (l *Loader) write(o *pebble.WriteOptions) error {
	err := l.db.Write(l.batch, o)
	_ = l.batch.Close()
	l.batch = l.db.NewBatch()
	return err
}
