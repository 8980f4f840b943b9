package router

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/smallmap"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// RouteStore replicates the subscriptions of clean sessions.
type RouteStore interface {
	// SetRoutes and ClearRoutes announce whether this node has clean sessions with subscriptions to filters.
	SetRoutes(ctx context.Context, mountpoint string, filters []string, o meta.Options) (index uint64, err error)
	ClearRoutes(ctx context.Context, mountpoint string, filters []string, o meta.Options) (index uint64, err error)
	JoinShared(ctx context.Context, id message.SessionID, e message.Epoch, sub message.Subscription, o meta.Options) (index uint64, err error)
	LeaveShared(ctx context.Context, id message.SessionID, filter string, o meta.Options) (index uint64, err error)
}

// cleanTable has the subscriptions of this node's clean sessions. The metadata has only a route for
// each filter with at least one subscriber, so a million sessions on ten thousand filters cost ten
// thousand commands.
type cleanTable struct {
	r           *Router
	mu          sync.Mutex // guards the fields below
	sessions    map[message.SessionID]*cleanSession
	routes      map[routeKey]*route
	unannounced []routeKey // routes with waiters that are in no announcer's batch
	announcers  int        // number of goroutines in runAnnouncer
	nextTurn    time.Time  // of an announcer to take a batch
	turnPause   time.Duration
}

// cleanSession has the subscriptions of one clean session.
type cleanSession struct {
	epoch message.Epoch
	subs  subscriptionMap
}

// subscriptionMap has subscriptions by filter.
type subscriptionMap = smallmap.Map[string, message.Subscription]

func (c *cleanTable) listSubscriptions(id message.SessionID) (subs []message.Subscription) {
	c.readSession(id, func(s *subscriptionMap) {
		s.Each(func(_ string, sub message.Subscription) { subs = append(subs, sub) })
	})
	slices.SortFunc(subs, func(a, b message.Subscription) int { return cmp.Compare(a.Filter, b.Filter) })
	return subs
}

// readSession calls fn with the subscriptions of a session, unless it has none.
func (c *cleanTable) readSession(id message.SessionID, fn func(*subscriptionMap)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if cs := c.sessions[id]; cs != nil {
		fn(&cs.subs)
	}
}

func (c *cleanTable) subscribe(ctx context.Context, s session.Subject, subs []message.Subscription) ([]session.SubscribeResult, error) {
	out := make([]session.SubscribeResult, len(subs))
	waits := make([]awaitFunc, 0, len(subs))
	for i, sub := range subs {
		existed, wait := c.addSubscription(s, sub)
		out[i].Existed = existed
		waits = append(waits, wait)
	}
	c.startAnnouncers()
	defer c.startAnnouncers() // for the routes of refused subscriptions
	for i, wait := range waits {
		res := wait(ctx)
		out[i].RetainedReady = res.retainedComplete
		err := res.err
		if err == nil {
			err = c.checkRegistration(s)
		}
		if err != nil {
			out[i].Err = translate(err)
			c.removeSubscription(session.Subject{ID: s.ID, AllowNetsplit: true}, subs[i].Filter)
		}
	}
	return out, nil
}

// checkRegistration fails if another node has taken over the clean session or its registration has
// ended. Its connection here is about to be closed and must not get a successful answer. (The
// commands of durable sessions check that themselves.) A registration of another cluster dates from
// before this node joined, and is about to be renewed.
func (c *cleanTable) checkRegistration(s session.Subject) error {
	now, ok := c.r.cfg.Metadata.Session(s.ID)
	isRegisteredHere := ok && now.Owner == c.r.cfg.Self && now.HasEpoch(s.Epoch)
	if isRegisteredHere || s.Epoch.Cluster != c.r.cfg.Metadata.Cluster() {
		return nil
	}
	return state.ErrStaleEpoch
}

// awaitCommand returns an awaitFunc that runs propose and waits until every member has the change.
func (c *cleanTable) awaitCommand(propose func(context.Context) (uint64, error)) awaitFunc {
	return func(ctx context.Context) routeResult {
		index, err := propose(ctx)
		if err == nil {
			err = c.r.cfg.Metadata.WaitVisible(ctx, index)
		}
		return routeResult{err: err}
	}
}

// addSubscription adds one subscription and returns a function that waits until the cluster has it.
func (c *cleanTable) addSubscription(s session.Subject, sub message.Subscription) (existed bool, wait awaitFunc) {
	c.mu.Lock()
	defer c.mu.Unlock()
	cs := c.sessions[s.ID]
	if cs == nil {
		cs = &cleanSession{}
		c.sessions[s.ID] = cs
	}
	cs.epoch = s.Epoch
	existed = cs.subs.Set(sub.Filter, sub)
	if topic.IsShared(sub.Filter) {
		return existed, c.awaitCommand(func(ctx context.Context) (uint64, error) {
			return c.r.cfg.Routes.JoinShared(ctx, s.ID, s.Epoch, sub, meta.Options{WithoutQuorum: s.AllowNetsplit})
		})
	}
	c.r.tables.setSubscription(s.ID, sub, nil)
	c.r.version.changeEdition()
	key := routeKey{s.ID.Mountpoint, sub.Filter}
	rt := c.routes[key]
	if rt == nil {
		rt = &route{}
		c.routes[key] = rt
	}
	if !existed {
		rt.subscribers++
	}
	return existed, c.announceRoute(key, rt, s.AllowNetsplit)
}

func (c *cleanTable) unsubscribe(ctx context.Context, s session.Subject, filters []string) ([]bool, error) {
	out := make([]bool, len(filters))
	waits := make([]awaitFunc, len(filters))
	for i, f := range filters {
		out[i], waits[i] = c.removeSubscription(s, f)
	}
	c.startAnnouncers()
	var errs []error
	for _, wait := range waits {
		errs = append(errs, wait(ctx).err)
	}
	errs = append(errs, c.checkRegistration(s))
	return out, translate(errors.Join(errs...))
}

// removeSubscription removes one subscription and returns a function that waits until the cluster has
// the change.
func (c *cleanTable) removeSubscription(s session.Subject, filter string) (existed bool, wait awaitFunc) {
	c.mu.Lock()
	defer c.mu.Unlock()
	cs := c.sessions[s.ID]
	if cs == nil || !cs.subs.Delete(filter) {
		return false, c.awaitVisible(0, s.AllowNetsplit)
	}
	if cs.subs.Len() == 0 {
		delete(c.sessions, s.ID)
	}
	if topic.IsShared(filter) {
		return true, c.awaitCommand(func(ctx context.Context) (uint64, error) {
			return c.r.cfg.Routes.LeaveShared(ctx, s.ID, filter, meta.Options{WithoutQuorum: s.AllowNetsplit})
		})
	}
	c.r.tables.getOrCreate(s.ID.Mountpoint).clean.Delete(filter, s.ID)
	c.r.version.changeEdition()
	key := routeKey{s.ID.Mountpoint, filter}
	c.routes[key].subscribers--
	return true, c.announceRoute(key, c.routes[key], s.AllowNetsplit)
}

// RemoveClean removes all subscriptions of a clean session that has ended. Its memberships in shared
// groups end with its registration. Its routes are cleared in the background: a superfluous route
// costs only a copy of each message.
func (r *Router) RemoveClean(id message.SessionID) {
	s := session.Subject{ID: id, AllowNetsplit: true}
	for _, sub := range r.clean.listSubscriptions(id) {
		r.clean.removeSubscription(s, sub.Filter)
	}
	r.clean.startAnnouncers()
}

// AnnounceAgain announces every route and shared membership of this node's clean sessions again. They
// are missing from the metadata after a join, and after this node was declared down.
func (r *Router) AnnounceAgain() {
	c := &r.clean
	defer c.startAnnouncers()
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, rt := range c.routes {
		rt.announced = false
		c.announceRoute(key, rt, true)
	}
	if !r.cfg.Metadata.Stage().IsMerging() { // RejoinGroups follows when the cluster has the sessions
		r.announceMembers(r.wg.Go)
	}
}

// RejoinGroups returns when the metadata has the clean members of shared groups on this node. After a join, their groups would
// otherwise seem to have ended for a moment. registered has the epochs that the join has given to the sessions.
func (r *Router) RejoinGroups(registered map[message.SessionID]message.Epoch) {
	var joining sync.WaitGroup
	r.clean.mu.Lock()
	for id, cs := range r.clean.sessions {
		if epoch, ok := registered[id]; ok && cs.epoch.Compare(epoch, epoch.Cluster) < 0 {
			cs.epoch = epoch
		}
	}
	r.announceMembers(joining.Go)
	r.clean.mu.Unlock()
	joining.Wait()
}

// announceMembers passes start one proposal for each shared subscription of a clean session. The caller has locked r.clean.mu.
func (r *Router) announceMembers(start func(func())) {
	for id, cs := range r.clean.sessions {
		epoch := cs.epoch
		for _, sub := range cs.subs.All() {
			if topic.IsShared(sub.Filter) {
				start(func() {
					if _, err := r.cfg.Routes.JoinShared(r.ctx, id, epoch, sub, meta.Options{WithoutQuorum: true}); err != nil && r.ctx.Err() == nil {
						r.cfg.Logger.Warn("a session could not rejoin its shared subscription", "client", id.String(), "filter", sub.Filter, "error", err)
					}
				})
			}
		}
	}
}
