package pebbledb_test

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
	"github.com/mqadmin/mqadmin/internal/test/faultfs"
)

// sizedDisk reports the free space that a test chooses.
type sizedDisk struct {
	vfs.FS
	free atomic.Uint64
}

func (d *sizedDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: d.free.Load()}, nil
}

func TestLogsTakeExtraSpaceOnlyOnARoomyDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const memTableBytes = 4 << 20
		var reused, preallocated atomic.Int64
		dir, disk := t.TempDir(), &sizedDisk{FS: vfs.Default} // Pebble preallocates only real files
		fs := faultfs.Wrap(disk, func(op errorfs.Op) error {
			switch isLog := strings.HasSuffix(op.Path, ".log"); {
			case isLog && op.Kind == errorfs.OpRename:
				reused.Add(1)
			case isLog && op.Kind == errorfs.OpFilePreallocate:
				preallocated.Add(1)
			}
			return nil
		})
		db, err := pebbledb.Open(dir, pebbledb.Options{FS: fs, MemTableBytes: memTableBytes, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		defer db.Abandon()
		value := make([]byte, memTableBytes/64)
		fillLogs := func() {
			for range 3 * memTableBytes / len(value) {
				b := db.NewBatch()
				if err := errors.Join(b.Set([]byte("key"), value, nil), db.Write(b, pebble.NoSync), b.Close()); err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
			}
			if err := db.FlushAndWait(t.Context()); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		for _, stage := range []struct {
			free    uint64
			isRoomy bool
			logs    int
		}{{1 << 30, true, 4}, {100 << 20, false, 1}, {1 << 30, true, 2}} {
			disk.free.Store(stage.free)
			fillLogs()
			reused.Store(0)
			preallocated.Store(0)
			fillLogs()
			if (reused.Load() > 0) != stage.isRoomy || (preallocated.Load() > 0) != stage.isRoomy {
				t.Errorf("with %d MiB free, %d logs were reused, and %d preallocated", stage.free>>20, reused.Load(), preallocated.Load())
			}
			names, err := disk.List(dir)
			logs := slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, ".log") })
			if len(logs) != stage.logs || err != nil {
				t.Errorf("with %d MiB free, the logs are %v, want %d (%v)", stage.free>>20, logs, stage.logs, err)
			}
		}
	})
}
