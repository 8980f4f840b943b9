package pebbledb

import (
	"crypto/rand"
	"errors"
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestCompactionLeavesTheLastSpace(t *testing.T) {
	fs := vfs.NewMem()
	fs.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: leftByCompactions - 1, TotalBytes: 1 << 30})
	db, err := Open("db", Options{
		FS: fs, MemTableBytes: 8 << 20, Logger: slog.New(slog.DiscardHandler), Tune: func(o *pebble.Options) { o.DisableAutomaticCompactions = true },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	value := make([]byte, 2*scratchStep)
	rand.Read(value)
	for range 2 {
		if err := errors.Join(db.Set([]byte("k"), value, nil), db.Flush()); err != nil {
			t.Fatal(err)
		}
	}
	if err := db.Compact(t.Context(), []byte("a"), []byte("z"), false); !errors.Is(err, errNoScratchSpace) || !db.IsStarved() {
		t.Errorf("the compaction: %v", err)
	}
	if err := errors.Join(db.Delete([]byte("k"), pebble.Sync), db.Err()); err != nil {
		t.Errorf("the deletion: %v", err)
	}
}
