package pebbledb

import (
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/mqadmin/mqadmin/internal/test/faultfs"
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

// openWithTable returns a database in "db" that has "key" in a table. Its file system calls fail before each operation.
func openWithTable(t *testing.T, fs vfs.FS, fail func(errorfs.Op) error) *DB {
	t.Helper()
	db, err := Open("db", Options{FS: faultfs.Wrap(fs, fail), MemTableBytes: 1 << 20, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	if err := errors.Join(db.Set([]byte("key"), nil, pebble.Sync), db.FlushAndWait(t.Context())); err != nil {
		t.Fatal(err)
	}
	return db
}

// checkCopy fails the test unless the database in dir has "key".
func checkCopy(t *testing.T, fs vfs.FS, dir string) {
	t.Helper()
	db, err := Open(dir, Options{FS: fs, MemTableBytes: 1 << 20, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	_, closer, err := db.Get([]byte("key"))
	if err != nil {
		t.Fatal(err)
	}
	closer.Close()
}

func TestCheckpointWithoutHardLinks(t *testing.T) {
	for _, refusal := range []error{syscall.EXDEV, syscall.EPERM, syscall.EOPNOTSUPP} {
		t.Run(refusal.Error(), func(t *testing.T) {
			fs := vfs.NewMem()
			db := openWithTable(t, fs, func(op errorfs.Op) error {
				if op.Kind == errorfs.OpLink {
					return refusal
				}
				return nil
			})
			if err := errors.Join(db.Checkpoint("db/replicas/copy"), db.Err()); err != nil {
				t.Fatal(err)
			}
			checkCopy(t, fs, "db/replicas/copy")
		})
	}
}

// The disk of a checkpoint becomes full at each of its writes in turn.
func TestFailedCheckpointSparesTheDatabase(t *testing.T) {
	for allowed, isComplete := int64(0), false; !isComplete; allowed++ {
		fs, writes := vfs.NewMem(), new(atomic.Int64)
		db := openWithTable(t, fs, func(op errorfs.Op) error {
			isCopyWrite := strings.HasPrefix(op.Path, "db/replicas") && op.Kind.ReadOrWrite() == errorfs.OpIsWrite
			if isCopyWrite && writes.Add(1) > allowed {
				return syscall.ENOSPC
			}
			return nil
		})
		isComplete = db.Checkpoint("db/replicas/copy") == nil
		if err := db.Err(); err != nil {
			t.Fatalf("after %d writes to the checkpoint, the database has failed: %v", allowed, err)
		}
		if isComplete {
			checkCopy(t, fs, "db/replicas/copy")
		}
	}
}
