package netio

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
)

func TestLivelyConnections(t *testing.T) {
	r, now := &Reader{}, monotonic.Now()
	read := func(gap time.Duration) bool {
		before := now
		now += monotonic.Instant(gap)
		r.lastPacket.Store(now)
		return r.updateLively(before)
	}
	for range 2 {
		for i := range livelyReads {
			if got, want := read(livelyGap), i == livelyReads-1; got != want {
				t.Fatalf("%v after %d reads in a row", got, i+1)
			}
		}
		if !read(1) {
			t.Error("lively for one read only")
		}
		if read(livelyGap + 1) {
			t.Error("lively after a pause")
		}
	}
}

func TestGroupEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Group
		list := make([]chan Task, 0, MaxIdleGoroutines)
		for range MaxIdleGoroutines {
			next := make(chan Task, 1)
			if !g.addIdle(next) {
				t.Fatal("fewer may wait than MaxIdleGoroutines")
			}
			list = append(list, next)
		}
		if g.addIdle(make(chan Task, 1)) {
			t.Error("more wait than MaxIdleGoroutines")
		}
		r := &Reader{}
		g.Go(r)
		if got := <-list[len(list)-1]; got != r {
			t.Error("the goroutine that worked last did not get the connection")
		}
		g.Close()
		for _, next := range list[:len(list)-1] {
			if task, more := <-next; task != nil || more {
				t.Error("a goroutine goes on after the end")
			}
		}
		if g.addIdle(list[0]) {
			t.Error("a goroutine waits after the end")
		}
	})
}
