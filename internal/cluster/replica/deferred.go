package replica

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// A deferred group has only writes that nobody waits for, such as the deletion of a finished job. It enters the log together with the
// next group, so that both share one fsync on each node. Until then the holder has it in memory, and stores it if the primary
// fails. The protocol sees only a request that was slow to arrive.

var _ msgstore.DeferringLog = (*gate)(nil)

// Defer implements msgstore.DeferringLog.
func (g *gate) Defer(c msgstore.Changes) bool {
	g.mu.Lock()
	s, limit := g.stream, g.timeout
	isInStep := s != nil && !g.isOpen && g.accepted == c.Previous()
	mayDefer := g.canDefer && isInStep && !g.isStopping && g.next == nil
	g.mu.Unlock()
	if !mayDefer || len(c) > maxLoanBytes || !s.trySendDeferred(c, time.Now().Add(limit)) {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.deferred = c
	return true
}

// findNextPosition returns the position that the next group will have.
func (g *gate) findNextPosition() msgstore.Position {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.deferred != nil {
		return g.deferred.Position() + 1
	}
	return g.appended + 1
}

// trySendDeferred writes a deferred group to a borrowed connection, and reports whether it could.
func (s *stream) trySendDeferred(c msgstore.Changes, deadline time.Time) bool {
	l := s.borrow()
	if l == nil {
		return false
	}
	defer func() { s.lent <- l }()
	if l.err != nil || l.isAwaitingAnswer() {
		return false
	}
	l.sender.conn.SetWriteDeadline(deadline)
	l.err = l.sender.writeDeferred(c)
	return l.err == nil
}

func (f *follower) keepDeferred(c msgstore.Changes) { f.deferred.Store(&c) }

// storeDeferred writes the deferred group to the replica, because the next group may never come. The index stays as it is: if the log
// continues, it repeats the group, and the replica skips it.
func (f *follower) storeDeferred() {
	if c := f.deferred.Load(); c != nil && f.ctx.Err() == nil {
		_ = f.held.apply([]msgstore.Changes{*c}, f.id, 0) // apply logs the error, and nothing was acknowledged from this group
		f.deferred.CompareAndSwap(c, nil)                 // only now, so that a concurrent takeover waits for the write too
	}
}
