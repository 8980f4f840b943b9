package embedded

import (
	"context"
	"fmt"
	"hash/crc32"
	"strings"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/broker"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// This file has the routes of the common session, whose single queue gives the handlers their order. See DESIGN.md.

const (
	commonName = "common"
	// claimPatience is the time for which the messages of earlier runs wait for the next Subscribe of a stored subscription.
	claimPatience = 3 * time.Second
)

// commonSession has the subscriptions whose handlers run in turn.
type commonSession struct {
	// turn is locked while a handler runs, and while a message is passed to the session that keeps it. changing is locked while the
	// subscriptions of the node's session change. Both come before mu.
	turn, changing sync.Mutex

	mu       sync.Mutex // guards the fields below
	changed  latch.Broadcast
	routes   map[uint32]*route // by identifier
	byFilter map[string]*route // the newest route of each filter
	// due are the routes that the program has changed, and ending those that are unsubscribed and may still have messages.
	due, ending []*route
	handled     int       // messages that have left the queue
	lastClaim   time.Time // of a stored route
	isRunning   bool      // runCommon has its goroutine
}

// loadRoutes adds the subscriptions that earlier runs have left. The caller has locked mu.
func (c *commonSession) loadRoutes(in *broker.Inline) {
	if c.routes == nil {
		c.routes, c.byFilter = map[uint32]*route{}, map[string]*route{}
	}
	for _, stored := range in.ListSubscriptions(commonName) {
		if c.byFilter[stored.Filter] == nil && c.routes[stored.Identifier] == nil {
			c.addRoute(stored.Filter, stored.Identifier)
		}
	}
}

// addRoute requires that the caller has locked mu. So do removeRoute, markDue and findRoute.
func (c *commonSession) addRoute(filter string, identifier uint32) *route {
	r := &route{filter: filter, identifier: identifier}
	c.routes[identifier], c.byFilter[filter] = r, r
	return r
}

func (c *commonSession) removeRoute(r *route) {
	delete(c.routes, r.identifier)
	if c.byFilter[r.filter] == r {
		delete(c.byFilter, r.filter)
	}
	c.changed.Wake()
}

func (c *commonSession) markDue(r *route) {
	c.due = append(c.due, r)
	c.changed.Wake()
}

// findRoute returns the stored route of a key, or a new one. It returns nil if another id has the filter, because a session has only
// one subscription for each filter.
func (c *commonSession) findRoute(key subscriptionKey) *route {
	if r := c.byFilter[key.filter]; r != nil && !r.isEnding() {
		if r.sub != nil || !key.owns(r) {
			return nil
		}
		c.lastClaim = time.Now()
		return r
	}
	first := key.firstIdentifier()
	for identifier := first; identifier < first+identifiersPerKey; identifier++ {
		if c.routes[identifier] == nil {
			return c.addRoute(key.filter, identifier)
		}
	}
	return nil
}

// joinCommon gives a new subscription its route. It returns false if the subscription needs a session of its own.
func (s *Server) joinCommon(in *broker.Inline, sub *subscription) bool {
	isShared := topic.IsShared(topic.ExpandQueue(readFilter(sub.key.filter)))
	if isShared || !in.MayShareSession() && !in.Has(commonName) {
		return false
	}
	c := &s.common
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.isRunning {
		c.loadRoutes(in)
	}
	r := c.findRoute(sub.key)
	if r == nil {
		s.Log.Warn("another id has a subscription with this filter, so this handler runs concurrently with the others, and not in their order",
			"filter", sub.key.filter, "id", sub.key.id)
		return false
	}
	r.sub, r.state, sub.route = sub, claimed, r
	c.markDue(r)
	if !c.isRunning {
		c.isRunning = true
		s.tasks.spawn(s.runCommon)
	}
	return true
}

// noticeEnd is called when a subscription has begun to end.
func (c *commonSession) noticeEnd(sub *subscription) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if sub.route != nil {
		c.markDue(sub.route)
	}
}

// deleteStored deletes the route that an earlier run has left for a key, if there is one.
func (c *commonSession) deleteStored(ctx context.Context, in *broker.Inline, key subscriptionKey) error {
	c.changing.Lock()
	defer c.changing.Unlock()
	c.mu.Lock()
	c.loadRoutes(in)
	r := c.byFilter[key.filter]
	isStored := r != nil && r.sub == nil && key.owns(r)
	c.mu.Unlock()
	if !isStored {
		return nil
	}
	if err := c.discardRoute(ctx, in, r); err != nil {
		return err
	}
	c.mu.Lock()
	isUnused := !c.isRunning && len(c.routes) == 0
	c.mu.Unlock()
	if isUnused {
		return in.Delete(ctx, commonName)
	}
	return nil
}

// discardRoute deletes a route that has no handler, with its messages. The caller has locked changing.
func (c *commonSession) discardRoute(ctx context.Context, in *broker.Inline, r *route) error {
	if err := in.Unsubscribe(ctx, commonName, r.filter); err != nil {
		return err
	}
	c.mu.Lock()
	if r.sub == nil { // otherwise the program has subscribed meanwhile, and the route is due
		c.removeRoute(r)
	}
	c.mu.Unlock()
	if !in.Has(r.nameKept()) {
		return nil
	}
	return in.Delete(ctx, r.nameKept())
}

// isSpent reports whether no later run can continue a route.
func (c *commonSession) isSpent() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.routes {
		if !r.isEnding() {
			return false
		}
	}
	return true
}

// count returns the number of routes that have a subscription of the program, and whether the session is in use.
func (c *commonSession) count() (subscriptions int, isRunning bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.routes {
		if r.sub != nil {
			subscriptions++
		}
	}
	return subscriptions, c.isRunning
}

// runCommon connects the common session again whenever the node ends its connection, until the program stops.
func (s *Server) runCommon() {
	defer s.endCommon()
	s.keepConnected(func(r *run) (isFinal bool) {
		err := newCommonRun(s, r).serve()
		if err == nil || s.subscriptions.closing.IsClosed() {
			return true
		}
		s.Log.Debug("the subscriptions of the program are not connected; trying again", "error", err)
		c := &s.common
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, due := range c.due {
			if due.sub != nil && s.reportFailure(r, due.sub, err) {
				s.withdrawClaim(r.broker.Inline(), due)
			}
		}
		return false
	})
}

// withdrawClaim undoes a Subscribe that has failed. The caller has locked common.mu.
func (s *Server) withdrawClaim(in *broker.Inline, r *route) {
	s.finishSubscription(r.sub)
	r.sub.route = nil
	r.sub, r.state = nil, awaited
	if in.FindIdentifier(commonName, r.filter) != r.identifier {
		s.common.removeRoute(r)
	}
}

func (s *Server) endCommon() {
	c := &s.common
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.routes {
		if r.sub != nil {
			s.finishSubscription(r.sub)
		}
	}
	c.routes, c.byFilter = nil, nil
	c.due, c.ending, c.isRunning = nil, nil, false
}

// routeState says what happens to the messages of a route.
type routeState uint8

const (
	// awaited: an earlier run has stored the subscription. Its messages wait for Subscribe, and hold up all later ones.
	awaited routeState = iota
	// kept: Subscribe has not come in time. The messages are passed to a session that keeps them.
	kept
	// claimed: the program has called Subscribe. The messages wait until the handler has the older ones from other sessions.
	claimed
	// live: the handler gets the messages.
	live
)

// route is a subscription of the common session. The queue stores the identifiers of the matching routes with each message.
// Its other fields than the first two are guarded by commonSession.mu.
type route struct {
	filter     string
	identifier uint32

	state routeState
	sub   *subscription // nil while the route is awaited or kept
	// isUnsubscribed is set when no new message matches. The route ends when commonSession.handled has reached endsAt.
	isUnsubscribed bool
	endsAt         int
	// drainedOn is the connection during which the other sessions of the route are or were drained.
	drainedOn *commonRun
	// moved has the last messages from the subscription's former session. The common session has some of them too.
	moved recentIDs
}

func (r *route) isEnding() bool { return r.sub != nil && r.sub.isEnding() }

// nameKept returns the name of the session that keeps the messages of the route. doctor shows the filter in it.
func (r *route) nameKept() string {
	const maxFilter = 200
	return fmt.Sprint(message.InlineKept, r.identifier, "/", strings.ToValidUTF8(r.filter[:min(len(r.filter), maxFilter)], ""))
}

const (
	maxIdentifier = 1<<28 - 1 // as in MQTT
	// identifiersPerKey lets the program subscribe again while the former subscriptions of a key still have messages.
	identifiersPerKey = 1024
)

// firstIdentifier begins the identifiers for the routes of a key. They are the same in each run of the program.
func (k subscriptionKey) firstIdentifier() uint32 {
	return 1 + crc32.ChecksumIEEE(fmt.Appendf(nil, "%d %s", k.id, k.filter))%(maxIdentifier-identifiersPerKey)
}

// owns reports whether a route with the filter of a key also has its id.
func (k subscriptionKey) owns(r *route) bool {
	return r.identifier-k.firstIdentifier() < identifiersPerKey
}

// recentIDs remembers at least the last maxRecent ids.
type recentIDs struct{ newer, older map[message.ID]bool }

// maxRecent exceeds the number of messages that a subscription gets during two changes of the metadata.
const maxRecent = 8192

func (r *recentIDs) add(id message.ID) {
	if r.newer == nil || len(r.newer) == maxRecent {
		r.older, r.newer = r.newer, map[message.ID]bool{}
	}
	r.newer[id] = true
}

func (r *recentIDs) has(id message.ID) bool { return !id.IsZero() && (r.newer[id] || r.older[id]) }
