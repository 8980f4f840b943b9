package spool

import (
	"errors"
	"log/slog"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb/faultfs"
)

// The spool for a node is bounded, over a restart too; what does not fit is
// refused, or dropped and counted.
func TestSpoolIsBounded(t *testing.T) {
	fs := vfs.NewMem()
	drops := false
	open := func() (*Spool, *msgstore.Store) {
		store, err := msgstore.Open(msgstore.Config{Dir: "s", FS: fs, MinFreeBytes: -1})
		if err != nil {
			t.Fatal(err)
		}
		return New(Config{Store: store, Max: 100_000, Drops: func() bool { return drops }, Metrics: metrics.New(), Logger: slog.New(slog.DiscardHandler)}), store
	}
	seq := uint64(0)
	fill := func(s *Spool) (n int) {
		t.Helper()
		for ; n < 1000; n++ {
			seq++
			done := make(chan error, 1)
			frame := make([]byte, 1000)
			for i := range frame { // nothing that compresses
				frame[i] = byte(seq*31 + uint64(i*i*7) ^ uint64(i)<<3)
			}
			s.Append(1, seq, frame, func(err error) { done <- err })
			if err := <-done; errors.Is(err, errFull) {
				return n
			} else if err != nil {
				t.Fatal(err)
			}
		}
		return n
	}
	s, store := open()
	if n := fill(s); n != 100 || s.size() != 100_000 || s.refused.Value() != 1 {
		t.Errorf("%d frames, %d bytes, %d refused", n, s.size(), s.refused.Value())
	}
	if err := s.Truncate(1, 70); err != nil {
		t.Fatal(err)
	}
	if n := fill(s); n < 50 || n > 70 {
		t.Errorf("%d frames had room after 70 were taken", n)
	}
	before := s.size()
	replaced := make(chan error, 1)
	s.Replace(1, seq-10, make([]byte, 10), func(err error) { replaced <- err })
	if err := <-replaced; err != nil || s.size() != before-990 {
		t.Errorf("%d bytes of %d are left when a frame has gone: %v", s.size(), before, err)
	}
	fill(s)
	drops = true
	before = s.size()
	s.Append(1, seq+1, make([]byte, 1000), func(err error) {
		if err != nil {
			t.Error(err)
		}
	})
	if got, err := s.Read(1, seq+1, 1); len(got) != 0 || err != nil || s.dropped.Value() != 1 || s.size() != before {
		t.Errorf("%d frames more, %v, %d dropped", len(got), err, s.dropped.Value())
	}
	drops = false
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	s, store = open()
	defer store.Close()
	if n := fill(s); n > 90 {
		t.Errorf("%d frames had room after a restart", n)
	}
	if err := s.Truncate(message.NodeID(1), seq); err != nil || s.size() != 0 {
		t.Errorf("%d bytes are left, %v", s.size(), err)
	}
}

// After a restart the size of what waits is an estimate, and what goes may be larger.
func TestSpoolIsNeverLessThanEmpty(t *testing.T) {
	fs := vfs.NewMem()
	const frames = 50
	for _, again := range []bool{false, true} {
		store, err := msgstore.Open(msgstore.Config{Dir: "s", FS: fs, MinFreeBytes: -1})
		if err != nil {
			t.Fatal(err)
		}
		s := New(Config{Store: store, Max: 1 << 20, Drops: func() bool { return false }, Metrics: metrics.New(), Logger: slog.New(slog.DiscardHandler)})
		write, size := s.Append, 1000
		if again {
			write, size = s.Replace, 10
		}
		for seq := range uint64(frames) {
			done := make(chan error, 1)
			write(1, seq+1, make([]byte, size), func(err error) { done <- err }) // which compresses well
			if err := <-done; err != nil {
				t.Fatal(err)
			}
		}
		if n := s.size(); n < 0 {
			t.Errorf("%d bytes wait", n)
		}
		if err := store.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// A frame that stayed in the spool would keep its node from leaving the cluster.
func TestFailedDeletionIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var isBroken atomic.Bool
		fs := faultfs.Wrap(vfs.NewMem(), func(op errorfs.Op) error {
			if isBroken.Load() && op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
				return syscall.EIO
			}
			return nil
		})
		store, err := msgstore.Open(msgstore.Config{Dir: "s", FS: fs, MinFreeBytes: -1})
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		s := New(Config{Store: store, Max: 100, Metrics: metrics.New(), Logger: slog.New(slog.DiscardHandler)})
		done := make(chan error, 1)
		s.Append(1, 1, []byte("frame"), func(err error) { done <- err })
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		isBroken.Store(true)
		s.Delete(1, 1)
		time.Sleep(5 * time.Second)
		isBroken.Store(false)
		time.Sleep(time.Minute)
		if left, err := s.Read(1, 0, 10); len(left) > 0 || err != nil {
			t.Errorf("%d frames are left: %v", len(left), err)
		}
	})
}

// A size of zero would hide the spool from cluster show, and let it grow beyond its limit.
func TestSizeIsReadAgainAfterAnError(t *testing.T) {
	const frameBytes = 100_000
	synctest.Test(t, func(t *testing.T) {
		var isBroken atomic.Bool
		fs := faultfs.Wrap(vfs.NewMem(), func(op errorfs.Op) error {
			if isBroken.Load() && op.Kind.ReadOrWrite() == errorfs.OpIsRead {
				return syscall.EIO
			}
			return nil
		})
		open := func() *Spool {
			store, err := msgstore.Open(msgstore.Config{Dir: "s", FS: fs, MinFreeBytes: -1})
			if err != nil {
				t.Fatal(err)
			}
			return New(Config{Store: store, Max: frameBytes, Metrics: metrics.New(), Logger: slog.New(slog.DiscardHandler)})
		}
		s, done := open(), make(chan error, 1)
		s.Append(1, 1, make([]byte, frameBytes), func(err error) { done <- err })
		if err := errors.Join(<-done, s.Store.Close()); err != nil {
			t.Fatal(err)
		}
		s = open()
		defer s.Store.Close()
		isBroken.Store(true)
		s.Size(1)
		isBroken.Store(false)
		time.Sleep(time.Minute)
		if size := s.Size(1); size != frameBytes {
			t.Errorf("the spool has %d bytes, want %d", size, frameBytes)
		}
	})
}
