package msgstore

import (
	"crypto/rand"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/mqadmin/mqadmin/internal/storage/pebbledb/faultfs"
)

// reopenWithLog returns a store in which a former process has left the log "a", between two others.
func reopenWithLog(t *testing.T, fs vfs.FS, records, size int) *Store {
	t.Helper()
	s := open(t, testConfig(fs))
	commit(t, s, func(b *Batch) {
		b.AppendLog("0", 1, []byte("before"))
		b.AppendLog("z", 1, []byte("after"))
		for i := range records {
			data := make([]byte, size)
			_, _ = rand.Read(data) // never fails; random bytes do not compress
			b.AppendLog("a", uint64(i+1), data)
		}
	})
	closeStore(t, s)
	s = open(t, testConfig(fs))
	t.Cleanup(func() { closeStore(t, s) })
	return s
}

func TestLogSize(t *testing.T) {
	for _, c := range []struct{ records, size, tolerance int }{{0, 0, 0}, {3, 5, 0}, {1000, 1000, 0}, {3000, 1000, 100_000}} {
		got, err := reopenWithLog(t, vfs.NewMem(), c.records, c.size).LogSize("a")
		if excess := int(got) - c.records*c.size; err != nil || excess < 0 || excess > c.tolerance {
			t.Errorf("%d records of %d bytes have the size %d: %v", c.records, c.size, got, err)
		}
	}
}

func TestLogSizeReportsReadErrors(t *testing.T) {
	var isBroken atomic.Bool
	s := reopenWithLog(t, faultfs.Wrap(vfs.NewMem(), func(op errorfs.Op) error {
		if isBroken.Load() && op.Kind.ReadOrWrite() == errorfs.OpIsRead {
			return syscall.EIO
		}
		return nil
	}), 100, 1000)
	isBroken.Store(true)
	defer isBroken.Store(false)
	if size, err := s.LogSize("a"); err == nil && size != 100_000 { // the records may be in the cache
		t.Errorf("a broken disk has returned the size %d without an error", size)
	}
}
