// Package tuning adapts Go's runtime to a broker process. It sets GOGC according to the size of the heap, returns unused memory
// to the operating system when the broker is idle, and grows the stacks of new goroutines in one step.
package tuning

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
)

// StartCollector makes the collector run rarely while the broker loads its data. The caller runs the returned function while
// the broker serves clients; it returns when ctx ends. messages reports the number of messages handled so far.
func StartCollector() (run func(ctx context.Context, messages func() uint64)) {
	c := newCollector()
	return func(ctx context.Context, messages func() uint64) {
		defer followHeap(c)()
		trimWhenIdle(ctx, c, messages)
	}
}

// headroom is the garbage that a small broker may have before the collector
// runs. Left alone it runs when the heap has doubled, which with few clients is
// every few megabytes.
const headroom = 64 << 20

// plenty is the garbage that a broker of any size may have before the collector runs, beside a
// third of the heap that is costly to collect. A heap is large because of sessions and subscriptions. They stay, so their
// memory is not needed twice.
const plenty = 96 << 20

// startPercent is the GOGC of a broker that does not serve yet: nearly all that it
// allocates then stays.
const startPercent = 400

// When the broker becomes idle, its garbage is collected at once:
// otherwise a broker to which many clients have connected would keep it. Messages come in
// bursts, and memory that the next ones need again costs them a page fault for each 4 KiB,
// which makes them two to three times as expensive. So a broker that has had many of them
// keeps its memory for longer.
const (
	// quietCheck is the interval between checks for idleness.
	quietCheck = time.Second
	// quietBytes is how much may be allocated in that time by a broker on which
	// nothing happens.
	quietBytes = 256 << 10
	// quietChecks in a row make a pause.
	quietChecks = 5
	// burstMessages are many messages in the time of one check.
	burstMessages = 1000
	// burstChecks is after how many checks without many messages a pause begins.
	burstChecks = 120
	// trimBytes is the least garbage that is worth a collection.
	trimBytes = 4 << 20
)

// heap is a reading of the runtime's counters. free is memory that was collected and not returned:
// the runtime keeps it for future garbage. scanned is the part of the heap that has pointers.
type heap struct{ allocated, objects, live, free, scanned uint64 }

// readHeap reads the counters without stopping the world.
func readHeap() heap {
	s := []metrics.Sample{
		{Name: "/gc/heap/allocs:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/gc/scan/heap:bytes"},
	}
	metrics.Read(s)
	return heap{
		allocated: s[0].Value.Uint64(), objects: s[1].Value.Uint64(), live: s[2].Value.Uint64(), free: s[3].Value.Uint64(),
		scanned: s[4].Value.Uint64(),
	}
}

// isQuiet reports whether almost nothing was allocated since the previous reading.
func (h heap) isQuiet(before heap) bool { return h.allocated-before.allocated < quietBytes }

// isWorthTrimming reports whether there is enough present or former garbage to return its memory to
// the system.
func (h heap) isWorthTrimming() bool { return h.objects+h.free > h.live+max(trimBytes, h.live/8) }

// percent returns the GOGC for this heap. The more work a collection is, the more garbage is allowed between two
// collections. The collector scans objects with pointers and marks the many small strings that they refer to, so the
// scanned bytes count twice. Payloads and the buffers of the stores cause nearly no work.
func (h heap) percent() int {
	costly := min(2*h.scanned, h.live)
	garbage := max(headroom, min(costly, plenty+costly/3), h.live/8)
	return int(garbage * 100 / max(h.live, headroom/10))
}

// collector abstracts the garbage collector for tests.
type collector interface {
	read() heap
	percent(int) // sets GOGC
	free()       // collects and gives memory back to the system
}

// trimWhenIdle returns memory to the system whenever the broker has become idle, until ctx ends.
func trimWhenIdle(ctx context.Context, c collector, messages func() uint64) {
	quiet, calm, count := 0, burstChecks, messages() // quiet: checks in a row on which nothing happened; calm: without many messages
	for before := c.read(); cadence.Sleep(ctx, quietCheck); {
		now, n := c.read(), messages()
		if quiet++; !now.isQuiet(before) {
			quiet = 0
		}
		if calm++; n-count >= burstMessages {
			calm = 0
		}
		if count = n; quiet >= quietChecks && calm >= burstChecks && now.isWorthTrimming() {
			c.free()
			now = c.read()
		}
		before = now
	}
}

// goCollector is the Go runtime's collector. It leaves GOGC alone if the operator has set it.
type goCollector struct{ fixed bool }

func newCollector() goCollector {
	c := goCollector{fixed: os.Getenv("GOGC") != ""}
	c.percent(startPercent)
	return c
}

func (goCollector) read() heap { return readHeap() }

func (g goCollector) percent(p int) {
	if !g.fixed {
		debug.SetGCPercent(p)
	}
}

func (goCollector) free() {
	runtime.GC() // a sync.Pool keeps its content for one more collection
	debug.FreeOSMemory()
}

// heapFollower sets GOGC by the size of the heap, which is known after each collection. Within a second
// a client can fetch a window of large messages: with the GOGC of a small heap, their garbage could
// grow to ten times the window.
type heapFollower struct {
	collector collector
	stopped   atomic.Bool
	percent   int // value set last
}

// followHeap sets GOGC now and after each collection, until stop is called.
func followHeap(c collector) (stop func()) {
	f := &heapFollower{collector: c, percent: startPercent}
	f.setPercent()
	f.awaitCollection()
	return func() { f.stopped.Store(true) }
}

// setPercent changes GOGC, though not for every little change: it stops the world for a moment.
func (f *heapFollower) setPercent() {
	if p := f.collector.read().percent(); p > f.percent+f.percent/10 || p < f.percent-f.percent/10 {
		f.percent = p
		f.collector.percent(p)
	}
}

// awaitCollection makes the next collection call onCollected.
func (f *heapFollower) awaitCollection() {
	unreachable := new([64]byte) // too large to share its memory with objects that stay
	runtime.AddCleanup(unreachable, (*heapFollower).onCollected, f)
}

func (f *heapFollower) onCollected() {
	if f.stopped.Load() {
		return
	}
	f.setPercent()
	f.awaitCollection()
}
