package pebbledb

import (
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// SlowFS is a simulated file system on which a sync of a write-ahead log takes virtual time. It cannot wait inside its own Sync, because
// Pebble may hold a mutex there, and virtual time stands still while another goroutine waits for that mutex.
type SlowFS interface {
	vfs.FS
	// Delay is called before and after each synced write to the database in dir. The caller must not hold a mutex.
	Delay(dir string)
}

// findSlowFS returns the SlowFS below the wrappers of a file system, or nil.
func findSlowFS(fs vfs.FS) SlowFS {
	for ; fs != nil; fs = fs.Unwrap() {
		if slow, ok := fs.(SlowFS); ok {
			return slow
		}
	}
	return nil
}

func (db *DB) delaySync(o *pebble.WriteOptions) {
	if db.slowFS != nil && o.GetSync() {
		db.slowFS.Delay(db.dir)
	}
}

// SyncWrites waits until all earlier writes are on the disk. The error is as for Write.
func (db *DB) SyncWrites() error {
	db.delaySync(pebble.Sync)
	if err := db.syncWrites(); err != nil {
		db.Fail(err)
	}
	db.delaySync(pebble.Sync)
	return db.Err()
}

func (db *DB) syncWrites() error {
	switch j := db.barrier.journal.Load(); {
	case j == nil:
		return db.LogData(nil, pebble.Sync)
	case db.barrier.defers:
		return j.Write()
	default:
		return j.Sync()
	}
}
