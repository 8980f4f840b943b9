package router

import (
	"context"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
)

// Limits of a batch of routes: one SUBSCRIBE may have 65,535 filters.
const (
	maxAnnouncers   = 16
	maxBatchFilters = 1024
	maxBatchBytes   = 64 << 10              // total length of the filters
	maxTurnPause    = 20 * time.Millisecond // because a command may have taken minutes without quorum
)

// routeKey identifies a filter of clean sessions, or the topic of a retained message.
type routeKey struct{ mountpoint, filter string }

// route is the state of one filter.
type route struct {
	subscribers int // on this node
	// announced: as far as this node knows, the metadata has the route, or will have it after the command
	// that is being proposed.
	announced    bool
	index        uint64             // of the last command
	waiters      []chan routeResult // of a change that is not in the metadata yet
	earlyWaiters int                // number of waiters when the command was proposed
	allowOverlay bool               // a waiter accepts a change without quorum
}

// routeResult is the answer to a session that waits for a route. retainedComplete is the result of
// Router.isRetainedComplete; it is false for sessions that began to wait after the command was
// proposed.
type routeResult struct {
	retainedComplete bool
	err              error
}

// awaitFunc waits until the cluster has a change.
type awaitFunc func(context.Context) routeResult

// batchKey is the part that all routes of one command have in common.
type batchKey struct {
	mountpoint            string
	present, allowOverlay bool
}

// announceRoute queues rt for an announcer if the metadata has to change. It returns a function that waits
// until the cluster has the route. The caller has locked mu, and calls startAnnouncers after it has unlocked it.
func (c *cleanTable) announceRoute(key routeKey, rt *route, allowOverlay bool) awaitFunc {
	if rt.announced && rt.subscribers > 0 && len(rt.waiters) == 0 {
		return c.awaitVisible(rt.index, allowOverlay)
	}
	if len(rt.waiters) == 0 {
		c.unannounced = append(c.unannounced, key)
	}
	done := make(chan routeResult, 1)
	rt.waiters = append(rt.waiters, done)
	rt.allowOverlay = rt.allowOverlay || allowOverlay
	return func(ctx context.Context) routeResult {
		select {
		case res := <-done:
			return c.checkQuorum(res, allowOverlay) // another waiter may have allowed the command without one
		case <-ctx.Done():
			return routeResult{err: ctx.Err()}
		}
	}
}

// awaitVisible returns a function that waits until every member has applied index, and this node all that
// others have acknowledged, because another node may have taken over the session.
func (c *cleanTable) awaitVisible(index uint64, allowOverlay bool) awaitFunc {
	return func(ctx context.Context) routeResult {
		return c.checkQuorum(routeResult{err: c.r.cfg.Metadata.WaitVisible(ctx, index)}, allowOverlay)
	}
}

// checkQuorum turns a success without quorum into the failure of a command, unless allowOverlay is set.
func (c *cleanTable) checkQuorum(res routeResult, allowOverlay bool) routeResult {
	if res.err == nil && !allowOverlay && !c.r.quorum.Load() {
		res.err = meta.ErrNoQuorum
	}
	return res
}

// startAnnouncers starts as many announcers as there are batches of unannounced routes. While
// maxAnnouncers wait for their commands, further routes gather for the next batch.
func (c *cleanTable) startAnnouncers() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := 0; i < len(c.unannounced) && c.announcers < maxAnnouncers; i += maxBatchFilters {
		c.announcers++
		c.r.wg.Go(c.runAnnouncer)
	}
}

// runAnnouncer announces batches of routes until none are left.
func (c *cleanTable) runAnnouncer() {
	for {
		c.awaitTurn()
		batch, filters := c.takeBatch()
		if len(filters) == 0 {
			return
		}
		began := time.Now()
		propose := c.r.cfg.Routes.ClearRoutes
		if batch.present {
			propose = c.r.cfg.Routes.SetRoutes
		}
		index, err := propose(c.r.ctx, batch.mountpoint, filters, meta.Options{WithoutQuorum: batch.allowOverlay})
		if err == nil {
			err = c.r.cfg.Metadata.WaitVisible(c.r.ctx, index)
		}
		c.onAnnounced(batch, filters, index, err, time.Since(began))
	}
}

// awaitTurn spreads the batches over the duration of a command. Otherwise announcers that finish at the
// same time would take one large batch and many small ones.
func (c *cleanTable) awaitTurn() {
	c.mu.Lock()
	pause := max(time.Until(c.nextTurn), 0)
	c.nextTurn = time.Now().Add(pause + c.turnPause)
	c.mu.Unlock()
	if pause > 0 {
		cadence.Pause(c.r.ctx, pause) // after Close the command fails, which answers the waiters
	}
}

// takeBatch removes the first route and those with the same batchKey from unannounced. It moves only
// the routes that it passes over, because a million may be left. Without a batch the announcer ends.
func (c *cleanTable) takeBatch() (batch batchKey, filters []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var others []routeKey
	read, size := 0, 0
	for read < len(c.unannounced) && len(filters) < maxBatchFilters && size <= maxBatchBytes {
		key := c.unannounced[read]
		rt := c.routes[key] // a route with waiters is never deleted
		next := batchKey{key.mountpoint, rt.subscribers > 0, rt.allowOverlay}
		if read == 0 {
			batch = next
		}
		read++
		if next != batch {
			others = append(others, key)
			continue
		}
		rt.announced, rt.earlyWaiters = batch.present, len(rt.waiters)
		filters, size = append(filters, key.filter), size+len(key.filter)
	}
	c.unannounced = c.unannounced[read-len(others):]
	copy(c.unannounced, others)
	if len(filters) == 0 {
		c.announcers--
		c.unannounced = nil // releases memory
	}
	return batch, filters
}

// onAnnounced records the result and duration of one command. Routes that have to change again are queued
// again.
func (c *cleanTable) onAnnounced(batch batchKey, filters []string, index uint64, err error, duration time.Duration) {
	retainedComplete := err == nil && c.r.isRetainedComplete(index)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.turnPause = min(duration/maxAnnouncers, maxTurnPause)
	for _, f := range filters {
		key := routeKey{batch.mountpoint, f}
		rt := c.routes[key]
		if err != nil {
			rt.announced = false
		} else {
			rt.index = index
			if rt.announced != (rt.subscribers > 0) {
				c.unannounced = append(c.unannounced, key)
				continue
			}
		}
		for i, done := range rt.waiters {
			done <- routeResult{retainedComplete && i < rt.earlyWaiters, err}
		}
		rt.waiters, rt.allowOverlay = nil, false
		if err == nil && rt.subscribers == 0 {
			delete(c.routes, key)
		}
	}
	if len(c.routes) == 0 {
		c.routes = map[routeKey]*route{} // releases memory: a map never shrinks
	}
}
