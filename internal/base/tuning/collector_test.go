package tuning

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

const mib = 1 << 20

// fakeCollector allocates rate bytes between two looks.
type fakeCollector struct {
	heap
	rate     uint64
	burst    int // each so many looks it has allocated a MiB more
	looks    int
	freed    int
	percents []int
	messages func(look int) uint64 // nil: there are none
}

func (f *fakeCollector) read() heap {
	f.allocated += f.rate
	if f.looks++; f.burst > 0 && f.looks%f.burst == 0 {
		f.allocated += mib
	}
	return f.heap
}

func (f *fakeCollector) percent(p int) { f.percents = append(f.percents, p) }

func (f *fakeCollector) free() {
	f.freed++
	f.objects, f.heap.free = f.live, 0
}

// tend runs trimWhenIdle for so many looks.
func tend(t *testing.T, f *fakeCollector, looks int) {
	t.Helper()
	messages := func() uint64 {
		if f.messages == nil {
			return 0
		}
		return f.messages(f.looks)
	}
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go trimWhenIdle(ctx, f, messages)
		time.Sleep(time.Duration(looks)*quietCheck + quietCheck/2)
		synctest.Wait()
	})
}

func TestMemoryIsTrimmedWhenItIsQuiet(t *testing.T) {
	for name, c := range map[string]struct {
		rate, objects, free uint64
		want                int
	}{
		"quiet, much garbage":        {rate: 1 << 10, objects: 200 * mib, want: 1},
		"quiet, little garbage":      {rate: 1 << 10, objects: 102 * mib},
		"quiet, less than an eighth": {rate: 1 << 10, objects: 111 * mib},
		"quiet, much that was":       {rate: 1 << 10, objects: 102 * mib, free: 50 * mib, want: 1},
		"busy":                       {rate: mib, objects: 200 * mib},
	} {
		t.Run(name, func(t *testing.T) {
			f := &fakeCollector{heap: heap{objects: c.objects, live: 100 * mib, free: c.free}, rate: c.rate}
			tend(t, f, 10)
			if f.freed != c.want {
				t.Errorf("trimmed %d times instead of %d", f.freed, c.want)
			}
		})
	}
}

// TestShortPauseKeepsMemory: between two bursts it is not given back.
func TestShortPauseKeepsMemory(t *testing.T) {
	f := &fakeCollector{heap: heap{objects: 200 * mib, live: 100 * mib}, rate: 1 << 10, burst: quietChecks}
	if tend(t, f, 10); f.freed != 0 {
		t.Errorf("given back %d times", f.freed)
	}
}

// TestMessagesKeepMemory: the memory of messages is kept for the next ones.
func TestMessagesKeepMemory(t *testing.T) {
	f := &fakeCollector{heap: heap{objects: 200 * mib, live: 100 * mib}, rate: 1 << 10}
	f.messages = func(look int) uint64 { return uint64(min(look, 3)) * burstMessages }
	if tend(t, f, burstChecks); f.freed != 0 {
		t.Errorf("given back %d times while the next messages may come", f.freed)
	}
	if tend(t, f, burstChecks+quietChecks); f.freed != 1 {
		t.Errorf("given back %d times when they did not come", f.freed)
	}
}

func TestCollectorKeepsHeadroom(t *testing.T) {
	for live, want := range map[uint64]int{
		1 * mib: 1000, 8 * mib: 800, 32 * mib: 200, 64 * mib: 100, 144 * mib: 100, 300 * mib: 65, 900 * mib: 44,
	} {
		f := &fakeCollector{heap: heap{objects: live, live: live, scanned: live}, rate: mib}
		follower := heapFollower{collector: f, percent: startPercent}
		for range 10 {
			follower.setPercent()
		}
		got := 0
		if len(f.percents) > 0 {
			got = f.percents[0]
		}
		if got != want || len(f.percents) > 1 {
			t.Errorf("%d MiB live: GOGC was set to %v, want %d once", live/mib, f.percents, want)
		}
	}
}

func TestReadHeap(t *testing.T) {
	g := newCollector()
	before := g.read()
	if before.objects == 0 || before.allocated < before.objects/2 {
		t.Errorf("reading %+v", before)
	}
	g.free()
	if after := g.read(); after.live == 0 || after.allocated < before.allocated {
		t.Errorf("readings %+v and %+v", before, after)
	}
}

func TestPayloadsAddLittleHeadroom(t *testing.T) {
	for live, want := range map[uint64]int{32 * mib: 200, 256 * mib: 25, 2048 * mib: 12} {
		if got := (heap{live: live, scanned: 16 * mib}).percent(); got != want {
			t.Errorf("%d MiB live: GOGC is %d, want %d", live/mib, got, want)
		}
	}
}

func TestSessionsGetFullHeadroomDespiteTheirStrings(t *testing.T) {
	sessions, onlyPointers := heap{live: 300 * mib, scanned: 200 * mib}, heap{live: 300 * mib, scanned: 300 * mib}
	if got, want := sessions.percent(), onlyPointers.percent(); got != want {
		t.Errorf("GOGC is %d, want %d", got, want)
	}
}
