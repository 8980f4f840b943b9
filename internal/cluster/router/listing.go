package router

import (
	"cmp"
	"iter"
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/group"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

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
