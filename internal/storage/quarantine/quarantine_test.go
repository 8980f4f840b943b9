package quarantine_test

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/quarantine"
)

func TestOldestFilesAreDeleted(t *testing.T) {
	for limit, want := range map[int64][]string{0: nil, 250: {"20000101T000001Z-db", "20000101T000002Z-db"}} {
		synctest.Test(t, func(t *testing.T) {
			fs := vfs.NewMem()
			for range 3 {
				err := errors.Join(fs.MkdirAll("data/db/sub", 0o700), atomicfile.Replace(fs, "data/db/sub/file", make([]byte, 100)),
					quarantine.Keep(fs, "data", "data/db", "db", limit))
				if err != nil || atomicfile.Exists(fs, "data/db") {
					t.Fatalf("the directory was not moved: %v", err)
				}
				time.Sleep(time.Second)
			}
			got, _ := fs.List("data/damaged")
			if slices.Sort(got); !slices.Equal(got, want) {
				t.Errorf("limit %d: kept %v, want %v", limit, got, want)
			}
		})
	}
}
