package failover

import (
	"context"
	"time"
)

// A node that was removed, or whose metadata was deleted, starts as a cluster of one with its old store. Its former holder may have
// dispatched those jobs, and can report that only after a join. A delayed message would not even wait for a worker. So the jobs stay
// held until the node has a partner, or its first client shows that it is meant to serve alone, or both reassign_after and
// minJoinWait have passed. An operator can end the wait too.

// minJoinWait gives the operator time for the join, even if reassign_after is set for quick takeovers.
const minJoinWait = time.Minute

func (f *Failover) findEndOfJoinWait() time.Time {
	return f.cfg.Started.Add(max(f.cfg.Settings.ReassignAfter(), minJoinWait))
}

// OnClient is called before a client is registered.
func (f *Failover) OnClient() {
	if f.expectsJoin.CompareAndSwap(true, false) {
		f.tracker.changes.Wake()
	}
}

// awaitJoin reports whether that wait is over, and false if ctx ends first.
func (f *Failover) awaitJoin(ctx context.Context) bool {
	if !f.expectsJoin.Load() {
		return true
	}
	waiting, cancel := context.WithDeadline(ctx, f.findEndOfJoinWait())
	defer cancel()
	f.awaitChange(waiting, func() bool { return !f.expectsJoin.Load() || len(f.cfg.ListLinkedDataNodes()) > 0 })
	if ctx.Err() != nil {
		return false
	}
	f.expectsJoin.Store(false)
	return true
}
