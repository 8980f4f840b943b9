package pebbledb_test

import (
	"crypto/rand"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
	"github.com/mqadmin/mqadmin/internal/test/faultfs"
)

// A disk that runs full at any moment while a database is opened makes that fail, and not
// wait for ever. What was written before is there afterwards.
func TestOpenOnFailingDisk(t *testing.T) {
	fs := vfs.NewCrashableMem()
	open := func(fs vfs.FS) (*pebbledb.DB, error) {
		return pebbledb.Open("db", pebbledb.Options{FS: fs, MemTableBytes: 64 << 10, Logger: slog.New(slog.DiscardHandler)})
	}
	db, err := open(fs)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 40 {
		if err := db.Set([]byte{byte(i)}, make([]byte, 5000), pebble.Sync); err != nil || db.Err() != nil {
			t.Fatal(err, db.Err())
		}
	}
	left := fs.CrashClone(vfs.CrashCloneCfg{}) // with logs to be read
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	failed := 0
	for limit := int64(0); ; limit++ {
		disk := left.CrashClone(vfs.CrashCloneCfg{})
		var writes atomic.Int64
		db, err := open(faultfs.Wrap(disk, func(op errorfs.Op) error {
			if op.Kind.ReadOrWrite() == errorfs.OpIsWrite && writes.Add(1) > limit {
				return syscall.ENOSPC
			}
			return nil
		}))
		if err == nil {
			db.Abandon()
			break
		}
		failed++
		if !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("after %d writes: %v", limit, err)
		}
		if db, err = open(disk); err != nil {
			t.Fatalf("opened again after %d writes: %v", limit, err)
		}
		for i := range 40 {
			_, closer, err := db.Get([]byte{byte(i)})
			if err != nil {
				t.Fatalf("opened again after %d writes: record %d: %v", limit, i, err)
			}
			if err := closer.Close(); err != nil {
				t.Fatal(err)
			}
		}
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if failed < 10 {
		t.Errorf("it failed %d times", failed)
	}
}

// While a database is being opened, failed writes seem to succeed, so Pebble may read a table that it has not written completely.
func TestFullDiskIsNoDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		o := pebbledb.Options{FS: disk, MemTableBytes: 4 << 20, Logger: slog.New(slog.DiscardHandler)}
		db, err := pebbledb.Open("db", o)
		if err != nil {
			t.Fatal(err)
		}
		value := make([]byte, 100<<10)
		write := func() (err error) {
			for i := range 5 {
				rand.Read(value)
				err = errors.Join(err, db.Set([]byte{byte(i)}, value, pebble.Sync))
			}
			return err
		}
		// The next opening flushes the second values, and then compacts them with the first.
		if err := errors.Join(write(), db.Flush(), write(), db.Close()); err != nil {
			t.Fatal(err)
		}
		var tableWrites atomic.Int64
		o.FS = faultfs.Wrap(disk, func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileWrite && strings.HasSuffix(op.Path, ".sst") && tableWrites.Add(1) > 1 {
				return syscall.ENOSPC
			}
			return nil
		})
		o.OnDamage = func(err error) { t.Errorf("a full disk counts as damage: %v", err) }
		if _, err := pebbledb.Open("db", o); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("Open returned %v, want ENOSPC", err)
		}
	})
}

// Pebble repeats a failed flush or compaction at once. Some of them write to no file but the manifest.
func TestFailedManifestCausesNoBusyLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const tooMany = 1000
		var isFull atomic.Bool
		var flushes atomic.Int64
		fs := faultfs.Wrap(vfs.NewMem(), func(op errorfs.Op) error {
			if isFull.Load() && op.Kind == errorfs.OpFileWrite && strings.Contains(op.Path, "MANIFEST") {
				return syscall.ENOSPC
			}
			return nil
		})
		spins := make(chan struct{})
		db, err := pebbledb.Open("db", pebbledb.Options{
			FS: fs, MemTableBytes: 64 << 10, Logger: slog.New(slog.DiscardHandler),
			Tune: func(o *pebble.Options) {
				o.EventListener.FlushBegin = func(pebble.FlushInfo) {
					if flushes.Add(1) == tooMany {
						close(spins)
					}
				}
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer db.Abandon()
		isFull.Store(true)
		if err := db.FlushAndWait(t.Context()); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("the flush returned %v, want ENOSPC", err)
		}
		select {
		case <-spins:
			t.Errorf("%d flushes within a second", tooMany)
		case <-time.After(time.Second):
		}
	})
}

// Each table overlaps only the previous one. That adds a sublevel, but no key is in more than two tables, so Pebble compacts nothing.
func TestWriterDoesNotWaitForACompactionThatIsNotDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const memTableBytes, tables = 64 << 10, 40
		db, err := pebbledb.Open("db", pebbledb.Options{
			FS: vfs.NewMem(), MemTableBytes: memTableBytes, Logger: slog.New(slog.DiscardHandler),
			Tune: func(o *pebble.Options) { o.L0CompactionThreshold = 48 }, // as in the message store
		})
		if err != nil {
			t.Fatal(err)
		}
		defer db.Abandon()
		defer time.AfterFunc(time.Minute, func() { db.Fail(errors.New("the writer has waited for a minute")) }).Stop()
		value := make([]byte, memTableBytes/8)
		for i := range byte(tables) {
			b := db.NewBatch()
			err := errors.Join(b.Set([]byte{i}, value, nil), b.Set([]byte{i + 1}, value, nil))
			if err := errors.Join(err, db.Write(b, pebble.NoSync), b.Close(), db.FlushAndWait(t.Context())); err != nil {
				t.Fatalf("table %d: %v", i, err)
			}
		}
		if got := db.Metrics().Levels[0].Sublevels; got != tables {
			t.Errorf("level 0 has %d sublevels, want %d", got, tables)
		}
	})
}

func TestWriterWaitsForACompactionThatLags(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const memTableBytes, tables = 64 << 10, 60
		resume := make(chan struct{})
		db, err := pebbledb.Open("db", pebbledb.Options{
			FS: vfs.NewMem(), MemTableBytes: memTableBytes, Logger: slog.New(slog.DiscardHandler),
			Tune: func(o *pebble.Options) {
				o.EventListener.TableCreated = func(info pebble.TableCreateInfo) {
					if info.Reason == "compacting" {
						<-resume
					}
				}
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer db.Abandon()
		var written atomic.Int64
		done := make(chan error)
		go func() {
			var err error
			for ; err == nil && written.Load() < tables; written.Add(1) {
				b := db.NewBatch()
				err = errors.Join(b.Set([]byte("key"), make([]byte, memTableBytes/4), nil), db.Write(b, pebble.NoSync), b.Close(), db.FlushAndWait(t.Context()))
			}
			done <- err
		}()
		time.Sleep(time.Minute)
		if written.Load() == tables {
			t.Error("the writer has not waited for the compaction")
		}
		close(resume)
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}
