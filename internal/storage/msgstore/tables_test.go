package msgstore

import (
	"crypto/rand"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// fillingFS reports the free space that a test chooses.
type fillingFS struct {
	vfs.FS
	free atomic.Uint64
}

func (f *fillingFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: f.free.Load(), TotalBytes: 2 * ampleBytes}, nil
}

// flushBodies writes a table with 600 bodies or their deletions, and returns the size of all tables.
func flushBodies(t *testing.T, s *Store, write func(pb *pebble.Batch, key, zeros []byte)) uint64 {
	t.Helper()
	db := s.in.db
	pb := db.NewBatch()
	for i := range uint64(600) {
		write(pb, appendMessageKey(nil, msg(i, 0).ID), make([]byte, 20<<10))
	}
	if err := firstError(db.Write(pb, pebble.Sync), pb.Close(), db.FlushAndWait(t.Context())); err != nil {
		t.Fatal(err)
	}
	synctest.Wait() // for Pebble's statistics
	return db.Metrics().Table.Local.LiveSize
}

func TestOnlyABusyStoreWithAmpleSpaceSavesTime(t *testing.T) {
	for name, tc := range map[string]struct {
		free                       uint64
		isBusy, isTight, savesTime bool
	}{
		"busy":         {free: ampleBytes, isBusy: true, savesTime: true},
		"light load":   {free: ampleBytes},
		"filling disk": {free: ampleBytes - 1, isBusy: true},
		"tight disk":   {free: ampleBytes, isBusy: true, isTight: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			fs := &fillingFS{FS: vfs.NewMem()}
			fs.free.Store(ampleBytes)
			s := open(t, testConfig(fs))
			defer closeStore(t, s)
			fs.free.Store(tc.free)
			s.SetTight(tc.isTight)
			reclaim := func() {
				if err := s.in.reclaimer().reclaimOnce(t.Context(), tc.isBusy); err != nil {
					t.Fatal(err)
				}
			}
			reclaim()
			size := flushBodies(t, s, func(pb *pebble.Batch, key, value []byte) {
				rand.Read(value[:len(value)/2])
				pb.Set(key, value, nil)
			})
			if isCompressed := size < 9<<20; isCompressed == tc.savesTime {
				t.Errorf("%s: the bodies take %d KiB", name, size>>10)
			}
			flushBodies(t, s, func(pb *pebble.Batch, key, value []byte) { pb.DeleteSized(key, uint32(len(value)), nil) })
			reclaim()
			if left := s.in.db.Metrics().Table.Local.LiveSize; (left >= garbageBytes) != tc.savesTime {
				t.Errorf("%s: the deleted bodies take %d KiB", name, left>>10)
			}
		})
	}
}
