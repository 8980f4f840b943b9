package stallfs

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestOnlyOneLongOperationIsAStall(t *testing.T) {
	fs := Wrap(vfs.NewMem())
	running := fs.begin()
	for range 10 { // a busy disk is never idle
		if n := fs.Poll(); n != 0 {
			t.Fatalf("short operations count as a stall of %d", n)
		}
		next := fs.begin()
		running.Add(-1)
		running = next
	}
	for want := range 10 {
		fs.begin().Add(-1)
		if n := fs.Poll(); n != want {
			t.Fatalf("the stall has lasted for %d intervals, want %d", n, want)
		}
	}
	if running.Add(-1); fs.Poll() != 0 {
		t.Error("the stall has not ended")
	}
}
