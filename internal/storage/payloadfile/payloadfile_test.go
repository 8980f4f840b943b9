package payloadfile

import (
	"bytes"
	"errors"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/faultfs"
)

func newFile(t *testing.T, fsys vfs.FS) *File {
	f := New(fsys, filepath.Join(t.TempDir(), "payloads"), slog.New(slog.DiscardHandler))
	t.Cleanup(func() {
		if err := f.Close(); err != nil {
			t.Error(err)
		}
	})
	return f
}

func put(t *testing.T, f *File, payload []byte) message.StoredPayload {
	t.Helper()
	p, ok := f.Put(payload)
	if !ok {
		t.Fatal("the payload was refused")
	}
	return p
}

func (s *space) used() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.end
}

func TestSpaceOfUnreachablePayloadsIsReused(t *testing.T) {
	f, want := newFile(t, vfs.Default), []byte("kept")
	kept := put(t, f, want)
	for range 100 {
		put(t, f, make([]byte, 1000))
	}
	for f.space.used() > int64(len(want)) {
		runtime.GC()
	}
	put(t, f, make([]byte, 100_000))
	if info, err := os.Stat(f.path); err != nil || info.Size() != 100_004 {
		t.Errorf("the file has grown: %v, %v", info, err)
	}
	if got, err := kept.Read(); err != nil || !bytes.Equal(got, want) {
		t.Errorf("read %q, %v", got, err)
	}
}

func TestDamageIsReported(t *testing.T) {
	f := newFile(t, vfs.Default)
	p := put(t, f, []byte("payload"))
	if err := os.WriteFile(f.path, []byte("pAyload"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := p.Read(); !errors.Is(err, errDamaged) || !strings.Contains(err.Error(), f.path) {
		t.Errorf("got %v", err)
	}
}

func TestFullDiskRefusesPayloadsUntilThereIsSpace(t *testing.T) {
	var failure error
	f := newFile(t, faultfs.Wrap(vfs.Default, func(errorfs.Op) error { return failure }))
	for _, when := range []string{"before the file exists", "later"} {
		failure = syscall.ENOSPC
		if _, ok := f.Put([]byte("x")); ok {
			t.Errorf("%s: a full disk has accepted a payload", when)
		}
		failure = nil
		if got, err := put(t, f, []byte(when)).Read(); err != nil || string(got) != when {
			t.Errorf("%s: read %q, %v", when, got, err)
		}
	}
}

func TestFileOfACrashedProcessIsReplacedAndDeleted(t *testing.T) {
	f := newFile(t, vfs.Default)
	if err := os.WriteFile(f.path, make([]byte, 1000), 0o600); err != nil {
		t.Fatal(err)
	}
	p := put(t, f, []byte("x"))
	if info, err := os.Stat(f.path); err != nil || info.Size() != 1 {
		t.Errorf("the old content remains: %v, %v", info, err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(f.path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the file remains: %v", err)
	}
	if _, err := p.Read(); !errors.Is(err, fs.ErrClosed) {
		t.Errorf("a read after Close returned %v", err)
	}
}

// TestExtentsAndGapsCoverTheFile: no byte is used twice or forgotten, whatever the order of the calls.
func TestExtentsAndGapsCoverTheFile(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var s space
	var used []extent
	for step := 0; step < 5000 || len(used) > 0; step++ {
		if step < 5000 && random.IntN(100) >= len(used) {
			used = append(used, s.allocate(1+random.Int64N(20)))
		} else {
			i := random.IntN(len(used))
			s.release(used[i])
			used = slices.Delete(used, i, i+1)
		}
		all, end := slices.Concat(used, s.gaps), int64(0)
		slices.SortFunc(all, func(a, b extent) int { return int(a.offset - b.offset) })
		for _, e := range all {
			if e.offset != end || e.size <= 0 {
				t.Fatalf("step %d: %v follows offset %d", step, e, end)
			}
			end = e.end()
		}
		if end != s.end {
			t.Fatalf("step %d: the extents end at %d, the file at %d", step, end, s.end)
		}
	}
	if s.end != 0 {
		t.Errorf("%d bytes remain in the gaps %v", s.end, s.gaps)
	}
}
