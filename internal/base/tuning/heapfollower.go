package tuning

import (
	"runtime"
	"sync/atomic"
)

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
