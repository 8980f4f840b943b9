package router

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// SubscriptionStore has the subscriptions of durable sessions.
type SubscriptionStore interface {
	Subscriptions(id message.SessionID) []message.Subscription
	CountSubscriptions(id message.SessionID) int
	Subscription(id message.SessionID, filter string) (message.Subscription, bool)
	Subscribe(ctx context.Context, id message.SessionID, e message.Epoch, subs []message.Subscription, o meta.Options) (existed []bool, index uint64, err error)
	Unsubscribe(ctx context.Context, id message.SessionID, e message.Epoch, filters []string, o meta.Options) (existed []bool, index uint64, err error)
}

// Subscribe adds subscriptions of a session and returns when every member with a lease has applied
// them. From then on each matching PUBLISH reaches the session. The results are in the order of
// subs. An error concerns all of them: session.ErrNotReady without quorum, session.ErrTakenOver if
// another node owns the session.
func (r *Router) Subscribe(ctx context.Context, s session.Subject, subs []message.Subscription) ([]session.SubscribeResult, error) {
	if !s.Durable {
		return r.clean.subscribe(ctx, s, subs)
	}
	existed, index, refused := r.cfg.Subscriptions.Subscribe(ctx, s.ID, s.Epoch, subs, meta.Options{WithoutQuorum: s.AllowNetsplit})
	if refused != nil && len(existed) == 0 {
		return nil, translate(refused)
	}
	err := r.cfg.Metadata.WaitVisible(ctx, index)
	isComplete := r.isRetainedComplete(index)
	out := make([]session.SubscribeResult, len(subs))
	for i := range out {
		if i < len(existed) {
			out[i] = session.SubscribeResult{Existed: existed[i], RetainedReady: isComplete}
		} else { // a refusal does not undo the subscriptions before it
			out[i].Err = translate(refused)
		}
	}
	return out, translate(err)
}

// Unsubscribe removes filters of a session and returns for each whether the session had it. It
// returns when no member routes messages by them any more.
func (r *Router) Unsubscribe(ctx context.Context, s session.Subject, filters []string) ([]bool, error) {
	if !s.Durable {
		return r.clean.unsubscribe(ctx, s, filters)
	}
	existed, index, err := r.cfg.Subscriptions.Unsubscribe(ctx, s.ID, s.Epoch, filters, meta.Options{WithoutQuorum: s.AllowNetsplit})
	if err != nil {
		return nil, translate(err)
	}
	return existed, translate(r.cfg.Metadata.WaitVisible(ctx, index))
}

// translate converts errors of the metadata store into those for which a session has a reason code.
func translate(err error) error {
	switch {
	case errors.Is(err, meta.ErrNoQuorum):
		return fmt.Errorf("%w: %w", session.ErrNotReady, err)
	case errors.Is(err, state.ErrStaleEpoch), errors.Is(err, state.ErrNoSession), errors.Is(err, state.ErrSuperseded):
		return fmt.Errorf("%w: %w", session.ErrTakenOver, err)
	}
	return err
}

// Receivers lists the sessions of this node with a subscription that matches the topic name,
// members of shared groups included, ordered by client id. If name is a topic filter, the
// subscriptions must match all of its topics.
func (r *Router) Receivers(mountpoint, name string) []message.SessionID {
	t := r.tables.lookup(mountpoint)
	if t == nil {
		return nil
	}
	var ids []message.SessionID
	t.clean.Match(name, func(id message.SessionID, _ subOptions) { ids = append(ids, id) })
	t.durable.Match(name, func(id message.SessionID, sub subOptions) {
		if sub.session().Owner == r.cfg.Self {
			ids = append(ids, id)
		}
	})
	t.groups.Match(name, func(_ group.Key, g *roster) {
		for _, m := range g.Members() {
			if m.Node == r.cfg.Self {
				ids = append(ids, message.SessionID{Mountpoint: mountpoint, ClientID: m.ClientID})
			}
		}
	})
	if topic.HasWildcard(name) { // the indexes matched wildcards in name as ordinary text
		ids = slices.DeleteFunc(ids, func(id message.SessionID) bool {
			return !slices.ContainsFunc(r.Subscriptions(id), func(s message.Subscription) bool {
				_, filter, _ := topic.SplitShare(s.Filter)
				return topic.Covers(filter, name)
			})
		})
	}
	slices.SortFunc(ids, func(a, b message.SessionID) int { return cmp.Compare(a.ClientID, b.ClientID) })
	return slices.Compact(ids)
}

// Subscriptions lists the subscriptions of a clean session of this node or of any durable session.
func (r *Router) Subscriptions(id message.SessionID) []message.Subscription {
	if subs := r.clean.listSubscriptions(id); subs != nil {
		return subs
	}
	return r.cfg.Subscriptions.Subscriptions(id)
}

// CountSubscriptions returns the length of Subscriptions.
func (r *Router) CountSubscriptions(id message.SessionID) (n int) {
	r.clean.readSession(id, func(s *subscriptionMap) { n = s.Len() })
	if n > 0 {
		return n
	}
	return r.cfg.Subscriptions.CountSubscriptions(id)
}

// Subscription returns the element of Subscriptions with this filter.
func (r *Router) Subscription(id message.SessionID, filter string) (sub message.Subscription, ok bool) {
	r.clean.readSession(id, func(s *subscriptionMap) { sub, ok = s.Get(filter) })
	if ok {
		return sub, true
	}
	return r.cfg.Subscriptions.Subscription(id, filter)
}

// ListedRoute has the nodes with subscribers of a filter, or with members of a shared group if Group
// is not empty.
type ListedRoute struct {
	Mountpoint, Filter, Group string
	Nodes                     []message.NodeID // in no particular order; valid during the callback
	// Collects: the group is declared, so it keeps jobs for workers even without Nodes. A history never has workers.
	Collects bool
}

// EachRoute calls fn with the routes of the cluster, from that mountpoint and filter on, until fn
// returns false. They are ordered by mountpoint, filter and group, the route without a group last. It
// reads no routes before the first and few behind the last, so that a page costs the routes it shows.
// routesFrom is that of a state.View, which has all routes except for those of shared groups.
func (r *Router) EachRoute(routesFrom func(mountpoint, filter string, fn func(state.Route) bool), mountpoint, filter string, fn func(*ListedRoute) bool) {
	r.tables.mu.RLock()
	groups := r.tables.copySortedGroups()
	r.tables.mu.RUnlock()
	nextGroup, stop := iter.Pull(func(yield func(*roster) bool) {
		groups.Ascend(&roster{key: group.Key{Mountpoint: mountpoint, Filter: filter}}, yield)
	})
	defer stop()
	g, hasGroup := nextGroup()
	more := true
	list := func(l *ListedRoute) { more = more && (l.isEmpty() || fn(l)) }
	listGroups := func(last *ListedRoute) { // up to the filter of last, or all
		for more && hasGroup {
			l := listGroup(g)
			if last != nil && cmp.Or(cmp.Compare(l.Mountpoint, last.Mountpoint), cmp.Compare(l.Filter, last.Filter)) > 0 {
				return
			}
			list(&l)
			g, hasGroup = nextGroup()
		}
	}
	var current ListedRoute
	routesFrom(mountpoint, filter, func(rt state.Route) bool {
		if rt.Filter != current.Filter || rt.Mountpoint != current.Mountpoint {
			listGroups(&current)
			list(&current)
			current = ListedRoute{Mountpoint: rt.Mountpoint, Filter: rt.Filter, Nodes: current.Nodes[:0]}
		}
		if rt.Node != 0 {
			current.addNode(rt.Node)
		} else if t := r.tables.lookup(rt.Mountpoint); t != nil {
			t.durable.Of(rt.Filter, func(_ message.SessionID, sub subOptions) {
				if s := sub.session(); s.Large {
					current.addNode(s.Owner)
				}
			})
		}
		return more
	})
	listGroups(&current)
	list(&current)
	listGroups(nil)
}

func (l *ListedRoute) isEmpty() bool { return len(l.Nodes) == 0 && !l.Collects }

func (l *ListedRoute) addNode(n message.NodeID) {
	if !slices.Contains(l.Nodes, n) {
		l.Nodes = append(l.Nodes, n)
	}
}

// listGroup returns the route of a shared group; without nodes if the group has no members any more.
func listGroup(g *roster) ListedRoute {
	l := ListedRoute{Mountpoint: g.key.Mountpoint, Filter: g.key.Filter, Group: g.key.Name}
	if d := g.Declaration(); d != nil {
		l.Collects = !d.IsRetired() && !d.IsHistory()
	}
	for _, m := range g.Members() {
		l.addNode(m.Node)
	}
	return l
}
