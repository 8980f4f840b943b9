package msgstore

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
)

// A commit that has only lazy batches, such as the deletions of finished jobs, is not worth an fsync on two disks. If the Log can pass it
// to the memory of the holder, it is deferred: the store writes it without an fsync, and answers its batches together with the next
// commit. That one follows within maxDeferral, and is never deferred. To the callers, a deferred commit just looks like a slow one.
//
// A power failure of this node can undo such a commit. The holder then still has it, unless it has failed too.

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

// putBack makes the batches of a deferred commit the first ones of the next commit. copying.deferred keeps the committer from applying
// them twice. They still count against the limit. If the instance fails, its successor writes them like any other waiting batch.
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
