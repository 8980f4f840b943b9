package embedded

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/broker"
)

// This file makes the node's sessions follow the routes, while the common session is connected.

// reviewInterval is the time between two searches for routes that have ended, or whose messages have to be kept.
const reviewInterval = 500 * time.Millisecond

// commonRun is one connection of the common session.
type commonRun struct {
	*commonSession
	s   *Server
	run *run
	in  *broker.Inline
	// countQueued returns at least the number of messages that dispatch has yet to get.
	countQueued func() int
	// ctx ends with the connection. fail closes the connection, so that the next one tries everything again.
	ctx  context.Context
	fail context.CancelCauseFunc
	// draining has the goroutines that empty other sessions. unmoved is closed when Close has ended one before its route was live.
	draining sync.WaitGroup
	unmoved  latch.Latch
}

func newCommonRun(s *Server, r *run) *commonRun {
	c := &commonRun{commonSession: &s.common, s: s, run: r, in: r.broker.Inline()}
	c.ctx, c.fail = context.WithCancelCause(r.ctx)
	return c
}

func (c *commonRun) describe(name string, handle func(broker.InlineMessage) broker.InlineOutcome) broker.InlineSession {
	return broker.InlineSession{Name: name, Handle: handle, Closing: c.s.subscriptions.closing.Done()}
}

// serve returns nil if the connection has ended because the program stops.
func (c *commonRun) serve() error {
	defer c.fail(nil)
	following, stop := context.WithCancel(c.ctx)
	var follower sync.WaitGroup
	err := c.in.RunCommon(c.ctx, c.describe(commonName, c.dispatch), func(countQueued func() int) {
		c.countQueued = countQueued
		c.resumeRoutes()
		follower.Go(func() { c.followRoutes(following) })
	}, c.isSpent)
	stop()
	follower.Wait()
	if c.s.subscriptions.closing.IsClosed() {
		c.discardDeleted(c.ctx)
	} else {
		c.fail(err)
		err = context.Cause(c.ctx)
	}
	c.draining.Wait()
	return err
}

// resumeRoutes has every route checked, because the session may have lost subscriptions while it was not connected.
func (c *commonRun) resumeRoutes() {
	c.changing.Lock()
	defer c.changing.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.loadRoutes(c.in)
	c.due = nil
	for _, r := range c.routes {
		switch {
		case r.sub != nil:
			c.markDue(r)
		case c.in.FindIdentifier(commonName, r.filter) != r.identifier:
			c.removeRoute(r)
		default: // the session that keeps its messages may have left the node
			r.state = awaited
		}
	}
	if c.handled == 0 {
		c.lastClaim = time.Now()
	}
}

// followRoutes returns when ctx ends.
func (c *commonRun) followRoutes(ctx context.Context) {
	review := time.NewTicker(reviewInterval)
	defer review.Stop()
	for ctx.Err() == nil {
		r, changed := c.findDue()
		if r != nil {
			c.applyDue(ctx, r)
			continue
		}
		c.removeEnded()
		select {
		case <-changed:
		case <-review.C:
			c.keepAwaited(ctx)
			c.discardDeleted(ctx)
			c.retryEnds()
		case <-ctx.Done():
		}
	}
}

func (c *commonRun) findDue() (_ *route, changed <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.due) > 0 {
		return c.due[0], nil
	}
	return nil, c.changed.Next()
}

// applyDue changes the subscription of the first route that is due. If the connection ends meanwhile, the route stays due.
func (c *commonRun) applyDue(ctx context.Context, r *route) {
	c.changing.Lock()
	defer c.changing.Unlock()
	c.mu.Lock()
	sub := r.sub
	if c.routes[r.identifier] != r { // it has ended
		sub = nil
	}
	c.mu.Unlock()
	var err error
	isEnding := sub != nil && sub.isEnding()
	isStored := c.in.FindIdentifier(commonName, r.filter) == r.identifier
	switch {
	case sub == nil:
	case isEnding && isStored:
		err = c.in.Unsubscribe(ctx, commonName, r.filter)
	case !isEnding && (!isStored || !sub.isSubscribed):
		err = c.in.Subscribe(ctx, commonName, r.filter, r.identifier)
	}
	if err != nil && ctx.Err() != nil {
		return
	}
	queued := c.countQueued()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.due = c.due[1:]
	switch {
	case sub == nil:
		return
	case isEnding:
		c.beginEnd(r, queued, err)
	case err == nil:
		sub.isSubscribed = true
	case sub.decide(err):
		c.s.withdrawClaim(c.in, r)
		return
	default:
		c.fail(err)
		return
	}
	if r.drainedOn != c {
		r.drainedOn = c
		c.draining.Go(func() { c.catchUp(r, sub) })
	}
	sub.decide(nil)
}

// beginEnd notes that a route has at most the queued messages left, unless Unsubscribe has failed. The caller has locked mu.
func (c *commonRun) beginEnd(r *route, queued int, err error) {
	if !slices.Contains(c.ending, r) {
		c.ending = append(c.ending, r)
	}
	r.isUnsubscribed, r.endsAt = err == nil, c.handled+queued
	r.sub.removed.Close()
}

func (c *commonRun) retryEnds() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.ending {
		if !r.isUnsubscribed {
			c.markDue(r)
		}
	}
}

// removeEnded forgets the routes whose handlers have got their last message.
func (c *commonRun) removeEnded() {
	isEmpty := c.countQueued() == 0
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ending = slices.DeleteFunc(c.ending, func(r *route) bool {
		if !r.isUnsubscribed || r.state != live || !isEmpty && c.handled < r.endsAt {
			return false
		}
		c.removeRoute(r)
		c.s.finishSubscription(r.sub)
		return true
	})
}

func (c *commonRun) listRoutes(state routeState) (list []*route) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.routes {
		if r.state == state {
			list = append(list, r)
		}
	}
	return list
}

// keepAwaited lets the messages pass the routes that the program has not claimed in time.
func (c *commonRun) keepAwaited(ctx context.Context) {
	c.changing.Lock()
	defer c.changing.Unlock()
	c.mu.Lock()
	isOverdue := time.Since(c.lastClaim) >= claimPatience
	c.mu.Unlock()
	if !isOverdue {
		return
	}
	for _, r := range c.listRoutes(awaited) {
		if err := c.in.Open(ctx, r.nameKept()); err != nil {
			c.fail(err)
			return
		}
		c.mu.Lock()
		if r.state == awaited {
			r.state = kept
			c.changed.Wake()
		}
		c.mu.Unlock()
	}
}

// discardDeleted ends the routes whose kept messages an operator has deleted, as doctor suggests.
func (c *commonRun) discardDeleted(ctx context.Context) {
	c.changing.Lock()
	defer c.changing.Unlock()
	for _, r := range c.listRoutes(kept) {
		if !c.in.Has(r.nameKept()) {
			_ = c.discardRoute(ctx, c.in, r) // the next review tries again
		}
	}
}
