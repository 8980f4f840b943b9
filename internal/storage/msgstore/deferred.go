package msgstore

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
)

// A commit of lazy batches is deferred if the Log can pass it to the memory of another node. It is written without an fsync, and
// its batches are answered with the next commit, which is never deferred. To everybody else, it is a commit whose write takes long.

// maxDeferral is the longest time for which a deferred commit waits for the next one.
const maxDeferral = time.Second

// DeferringLog is a Log that can protect a commit without an fsync.
type DeferringLog interface {
	Log
	// Defer replaces Append and Await, unless it returns false. It sends the changes, and does not wait for an answer. The
	// next Append makes them durable too.
	Defer(c Changes) bool
}

// mayDefer reports whether a commit that has been applied can do without its own fsync.
func (in *instance) mayDefer(batches []Batch, errs []error) bool {
	isAwaited := slices.ContainsFunc(batches, func(b Batch) bool { return !b.isLazy || b.grows })
	return in.deferred == 0 && !isAwaited && firstError(errs...) == nil
}

// putBack returns the batches of a deferred commit to the front. They keep their room, and if the instance fails, its successor
// writes them like any other waiting batch.
func (p *pending) putBack(c *commit) {
	p.mu.Lock()
	defer p.mu.Unlock()
	later := p.next
	for i := range later.batches {
		c.add(&later.batches[i])
	}
	if len(later.batches) == 0 {
		p.lazyTimer.Reset(maxDeferral)
	}
	if p.blocked > 0 {
		latch.Signal(p.wake)
	}
	p.next = c
	later.free()
}
