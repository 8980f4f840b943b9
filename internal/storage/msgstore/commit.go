package msgstore

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
)

// commit has the batches that share one fsync. It copies their operations into two arrays of its own. A writer can thus reuse its batch
// at once, while that is still in the processor's cache, and the committer reads memory in order.
type commit struct {
	// batches are copies, in the order of their arrival. Their operations are slices of ops, and point to the elements of entries.
	batches []Batch
	ops     []op
	entries []Entry
}

var unusedCommits = sync.Pool{New: func() any { return new(commit) }}

func newCommit() *commit { return unusedCommits.Get().(*commit) }

// add appends a copy of b.
func (c *commit) add(b *Batch) {
	first := len(c.ops)
	c.ops = append(c.ops, b.ops...)
	c.batches = append(c.batches, *b)
	added := &c.batches[len(c.batches)-1]
	added.ops, added.entries = c.ops[first:], nil
	for i := range added.ops {
		if o := &added.ops[i]; o.entry != nil {
			c.entries = append(c.entries, *o.entry)
			o.entry = &c.entries[len(c.entries)-1]
		}
	}
}

// maxCommitOps limits the memory that an unused commit keeps.
const maxCommitOps = 8192

// free lets newCommit return the commit again.
func (c *commit) free() {
	if cap(c.ops) > maxCommitOps {
		return
	}
	clear(c.batches)
	clear(c.ops)
	clear(c.entries)
	*c = commit{c.batches[:0], c.ops[:0], c.entries[:0]}
	unusedCommits.Put(c)
}

// countUrgent returns the number of batches that are not lazy.
func (c *commit) countUrgent() (n int) {
	for i := range c.batches {
		if !c.batches[i].isLazy {
			n++
		}
	}
	return n
}

// pending has the batches that wait for the committer, and limits their size. Writers add to it while the committer is busy with the
// previous commit. The slower the disk is, the more batches therefore share the next fsync.
type pending struct {
	wake     chan struct{} // has a token when batches have to be written, or closed is set
	gathered chan struct{} // has a token when there are as many batches as gather expects

	isCongested atomic.Bool // see Store.IsCongested

	mu    sync.Mutex
	space sync.Cond // bytes went down, or closed was set
	// next is the commit that the committer will take next. It is never nil.
	next *commit
	// bytes is the size of the batches in next, plus that of the batches that the committer has taken and not yet finished.
	bytes int64
	// limit is Config.PendingBytes. A negative value means no limit.
	limit  int64
	closed bool
	// isStalled suspends the limit; see Log.Await. The in-flight limits of clients and links still apply.
	isStalled bool
	// urgent is the number of batches that are not lazy.
	urgent int
	// expected is the number of urgent batches for which gather waits, 0 while it does not.
	expected int
	// blocked is the number of writers that wait for space.
	blocked int
	// hasLazy: a lazy batch has arrived since the last take.
	hasLazy bool
	// lazyTimer wakes the committer. It runs while the oldest batch is a lazy one.
	lazyTimer *time.Timer
}

func (p *pending) init(limit int64) {
	p.wake = make(chan struct{}, 1)
	p.gathered = make(chan struct{}, 1)
	p.space.L = &p.mu
	p.limit, p.next = limit, newCommit()
	p.lazyTimer = time.AfterFunc(lazyDelay, func() { latch.Signal(p.wake) })
	p.lazyTimer.Stop()
}

// put appends a copy of b, waiting for space. A batch larger than the limit is let in
// alone, and an empty one never waits. ok is false after close.
func (p *pending) put(b *Batch) (blocked, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for !b.isSubmitted && p.isFull(b.bytes) {
		blocked = true
		p.awaitSpace()
	}
	if p.closed {
		return blocked, false
	}
	p.next.add(b)
	p.addBytes(b.bytes)
	switch {
	case !b.isLazy:
		p.urgent++
		latch.Signal(p.wake)
		p.checkGathered()
	case p.urgent == 0 && !p.hasLazy:
		p.hasLazy = true
		p.lazyTimer.Reset(lazyDelay)
	}
	return blocked, true
}

// awaitSpace waits until there may be more space. The caller has locked p.mu.
func (p *pending) awaitSpace() {
	latch.Signal(p.wake) // lazy batches may hold the space
	p.blocked++
	p.space.Wait()
	p.blocked--
}

// addBytes changes p.bytes. The caller has locked p.mu.
func (p *pending) addBytes(n int64) {
	p.bytes += n
	if now := p.limit >= 0 && p.bytes > p.limit/2; now != p.isCongested.Load() {
		p.isCongested.Store(now)
	}
}

// lazyDelay is the longest time for which a lazy batch waits for another batch. From 25 messages a second on, that is the
// batch of the next message.
const lazyDelay = 40 * time.Millisecond

// checkGathered ends gather when all expected batches are there, or none will come. The caller has locked p.mu.
func (p *pending) checkGathered() {
	if p.expected > 0 && (p.urgent >= p.expected || p.closed) {
		p.expected = 0
		latch.Signal(p.gathered)
	}
}

// Limits of gather.
const (
	// minGather is the resolution of Go's timers in an idle process. A shorter wait would end late, and cost more
	// than the fsync that it saves.
	minGather = time.Millisecond
	maxGather = 2 * time.Millisecond
)

// gather delays the next commit until the writers that have just been answered have sent their next batches. It waits for at most half of
// the time that the last fsync took.
//
// For example, take ten publishers that each wait for an acknowledgement before they send again. While the batches of five are being
// synced, the other five arrive. If the next commit began at once, the first five would just miss it. The two halves would take turns for
// ever, and each message would wait for two fsyncs. After one short wait, all ten share each fsync.
func (p *pending) gather(answered int, syncTime time.Duration) {
	limit := min(syncTime/2, maxGather)
	if answered == 0 || limit < minGather {
		return
	}
	p.mu.Lock()
	p.expected = p.urgent + answered
	p.checkGathered()
	p.mu.Unlock()
	t := time.NewTimer(limit)
	defer t.Stop()
	select {
	case <-p.gathered:
		return
	case <-t.C:
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	select { // must not block: the committer of a failed instance may be gathering too
	case <-p.gathered: // the batches came at the last moment
	default:
	}
	p.expected = 0
}

// take returns the batches that wait, which may be none. more is false if there are none and the store is closed.
func (p *pending) take() (c *commit, more bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c, p.next = p.next, newCommit()
	p.urgent, p.hasLazy = 0, false
	p.lazyTimer.Stop()
	if p.closed {
		latch.Signal(p.wake) // the next caller finds the end again
	}
	return c, len(c.batches) > 0 || !p.closed
}

// release makes room for the batches that take returned.
func (p *pending) release(batches []Batch) {
	var size int64
	for i := range batches {
		size += batches[i].bytes
	}
	p.mu.Lock()
	p.addBytes(-size)
	p.mu.Unlock()
	p.space.Broadcast()
}

func (p *pending) setStalled(on bool) {
	p.mu.Lock()
	p.isStalled = on
	p.mu.Unlock()
	if on {
		p.space.Broadcast()
	}
}

func (p *pending) close() {
	p.mu.Lock()
	p.closed = true
	latch.Signal(p.wake)
	p.checkGathered()
	p.mu.Unlock()
	p.space.Broadcast()
}

func (p *pending) isClosed() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.closed
}

func (p *pending) size() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.bytes
}

// isFull reports whether n more bytes have to wait. The caller has locked p.mu.
func (p *pending) isFull(n int64) bool {
	return !p.closed && !p.isStalled && p.limit >= 0 && p.bytes > 0 && n > 0 && p.bytes+n > p.limit
}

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

// answer is the outcome of a batch on its way to the callback. It has none of the batch's data, because that no longer counts against
// Config.PendingBytes.
type answer struct {
	done        func(error)
	err         error
	isSubmitted bool
}

// finish hands batches to their callbacks. err applies to all of them; without it, errs has the result of each.
func (s *Store) finish(batches []Batch, err error, errs []error) {
	if len(batches) == 0 {
		return
	}
	if errors.Is(err, ErrUnavailable) {
		s.unwritten.keep(batches)
	}
	now, answers := time.Now(), make([]answer, len(batches))
	for i := range batches {
		b := &batches[i]
		answers[i] = answer{b.done, err, b.isSubmitted}
		if err == nil && errs != nil {
			answers[i].err = errs[i]
		}
		if answers[i].err != nil {
			s.n.failed.Inc()
			continue
		}
		s.n.batches.Inc()
		s.n.latency.Observe(now.Sub(b.at).Microseconds())
		s.n.operations.Add(len(b.ops))
	}
	s.pending.release(batches)
	s.callbacks.Add(func() { s.runCallbacks(answers) })
}

func (s *Store) runCallbacks(answers []answer) {
	defer s.followUps.run()
	for _, a := range answers {
		if a.isSubmitted {
			s.followUps.collect()
		} else {
			s.followUps.run()
		}
		a.done(a.err)
	}
}

// AfterCallbacks lets the callbacks of Submit share their work. Called from one of them, it runs fn after those that follow
// in the same commit, and before any later callback of Commit. Otherwise it runs fn at once.
func (s *Store) AfterCallbacks(fn func()) {
	if !s.followUps.add(fn) {
		fn()
	}
}

// followUps has the functions of AfterCallbacks.
type followUps struct {
	mu           sync.Mutex
	isCollecting bool
	waiting      []func()
}

func (f *followUps) collect() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.isCollecting = true
}

func (f *followUps) add(fn func()) (isAdded bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.isCollecting {
		f.waiting = append(f.waiting, fn)
	}
	return f.isCollecting
}

func (f *followUps) run() {
	f.mu.Lock()
	waiting := f.waiting
	f.isCollecting, f.waiting = false, nil
	f.mu.Unlock()
	for _, fn := range waiting {
		fn()
	}
}
