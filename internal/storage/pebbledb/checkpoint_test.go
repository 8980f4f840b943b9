package pebbledb

import (
	"errors"
	"log/slog"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/mqadmin/mqadmin/internal/storage/pebbledb/faultfs"
)

// The creation of a database fails at each of its writes in turn.
func TestCheckpointAfterAnInterruptedCreation(t *testing.T) {
	open := func(dir string, fs vfs.FS) (*DB, error) {
		return Open(dir, Options{FS: fs, MemTableBytes: 1 << 20, Logger: slog.New(slog.DiscardHandler)})
	}
	for allowed, isCreated := int64(0), false; !isCreated; allowed++ {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatalf("after %d writes: %v", allowed, err)
			}
		}
		fs, writes := vfs.NewMem(), new(atomic.Int64)
		db, err := open("db", faultfs.Wrap(fs, func(op errorfs.Op) error {
			if op.Kind.ReadOrWrite() == errorfs.OpIsWrite && writes.Add(1) > allowed {
				return syscall.EIO
			}
			return nil
		}))
		if isCreated = err == nil; isCreated {
			db.Abandon()
		}
		db, err = open("db", fs)
		must(err)
		must(errors.Join(db.Set([]byte("key"), nil, pebble.Sync), db.Checkpoint("copy"), db.Close()))
		db, err = open("copy", fs)
		must(err)
		_, closer, err := db.Get([]byte("key"))
		must(err)
		must(errors.Join(closer.Close(), db.Close()))
	}
}
