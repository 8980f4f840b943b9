package search

import (
	"context"
	"slices"

	"github.com/mqadmin/mqadmin/internal/cluster/router"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Route is a node with subscribers of a filter; those of a shared group if Group is not empty. Node is empty for a declared
// group without members.
type Route struct{ Mountpoint, Group, Filter, Node string }

// EachRoute calls fn with the routes of the cluster, from that mountpoint and filter on, until fn returns
// false. They are ordered by mountpoint, filter, group and node; those without a group come after those
// with one.
func (f *Finder) EachRoute(ctx context.Context, mountpoint, filter string, fn func(Route) bool) error {
	v := f.Meta.View()
	names := map[message.NodeID]string{}
	for _, m := range v.Members() {
		names[m.ID] = m.Name
	}
	var nodes []string
	f.Router.EachRoute(v.RoutesFrom, mountpoint, filter, func(r *router.ListedRoute) bool {
		nodes = nodes[:0]
		for _, id := range r.Nodes {
			name, ok := names[id]
			if !ok {
				name = id.String()
			}
			nodes = append(nodes, name)
		}
		if len(nodes) == 0 {
			nodes = append(nodes, "")
		}
		slices.Sort(nodes)
		for _, name := range nodes {
			if ctx.Err() != nil || !fn(Route{Mountpoint: r.Mountpoint, Group: r.Group, Filter: r.Filter, Node: name}) {
				return false
			}
		}
		return true
	})
	return ctx.Err()
}
