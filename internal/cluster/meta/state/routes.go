package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// route has the nodes with subscribers of a filter, ordered by id.
type route struct {
	key   string // the same string as the key in the tree, to save memory
	nodes []routeNode
}

// mountpoint and filter return the parts of the key.
func (r route) mountpoint() string { return r.key[:strings.IndexByte(r.key, 0)] }
func (r route) filter() string     { return r.key[strings.IndexByte(r.key, 0)+1:] }

// routeNode has the subscribers of a route on one node, or in all large sessions (noNode).
type routeNode struct {
	node    message.NodeID
	durable int32
	clean   bool
}

func (n routeNode) compare(o routeNode) int { return cmp.Compare(n.node, o.node) }

// routeKey is the key of a route, and of a retained message, in its tree.
func routeKey(mountpoint, filter string) string { return mountpoint + "\x00" + filter }

// editRoute changes the entry of a node in a route, and emits an event for its first and last
// clean session. It returns the filter as the route stores it, so that subscriptions can share the
// string.
func (s *State) editRoute(mountpoint, filter string, node message.NodeID, edit func(*routeNode)) string {
	key := routeKey(mountpoint, filter)
	r, ok := s.routes.Get(key)
	if !ok {
		r.key = key
	}
	i, found := slices.BinarySearchFunc(r.nodes, routeNode{node: node}, routeNode.compare)
	n := routeNode{node: node}
	if found {
		n = r.nodes[i]
	}
	was, wasClean := n.clean || n.durable > 0, n.clean
	edit(&n)
	is := n.clean || n.durable > 0
	switch {
	case !was && !is:
		return r.filter()
	case !was:
		nodes := make([]routeNode, 0, len(r.nodes)+1)
		r.nodes = append(append(append(nodes, r.nodes[:i]...), n), r.nodes[i:]...)
	case !is:
		r.nodes = slices.Delete(slices.Clone(r.nodes), i, i+1)
	default:
		r.nodes = slices.Clone(r.nodes)
		r.nodes[i] = n
	}
	if len(r.nodes) == 0 {
		s.routes.Delete(key)
	} else {
		s.routes.Set(r.key, r)
	}
	if n.clean != wasClean {
		s.emit(RouteChanged{Mountpoint: mountpoint, Filter: r.filter(), Node: node, Present: n.clean})
	}
	return r.filter()
}

// countDurable adds d to the durable subscriptions of a node in a route.
func (s *State) countDurable(mountpoint, filter string, node message.NodeID, d int32) string {
	return s.editRoute(mountpoint, filter, node, func(n *routeNode) { n.durable += d })
}

// setCleanRoutes sets or clears the announcements of the origin for its clean sessions.
func (s *State) setCleanRoutes(c *metapb.Command, mountpoint string, set bool, filter string, more []string) {
	node, edit := message.NodeID(c.GetOrigin()), func(n *routeNode) { n.clean = set }
	s.editRoute(mountpoint, filter, node, edit)
	for _, f := range more {
		s.editRoute(mountpoint, f, node, edit)
	}
}

// MaxFilters is how many filters of a client one command should have, because all other commands
// wait while it is applied.
const MaxFilters = 1000

// A session becomes large with more than largeFrom subscriptions, and small again with smallFrom.
// The routes of a large session name no node, so it moves in one step however many subscriptions it
// has, and no other command waits for that. Both numbers bound the work of one command: when a
// small session moves, and when a session becomes large or small. Members may disagree on which
// sessions are large, because nothing that is replicated depends on it.
const (
	largeFrom = MaxFilters
	smallFrom = largeFrom / 2
)

// noNode is the node of routeNodes that count the subscriptions of large sessions.
const noNode message.NodeID = 0

// routeNodeOf returns the node under which routes count the subscriptions of a session.
func routeNodeOf(s *Session) message.NodeID {
	if s.Large {
		return noNode
	}
	return s.Owner
}

// moveRoutes moves the subscriptions of a session from the old node to the new one in all routes.
// Members of shared groups need no change: their node is found by the session.
func (s *State) moveRoutes(from, to *Session) {
	was, is := routeNodeOf(from), routeNodeOf(to)
	if was == is {
		return
	}
	for e := range s.subsOf(from.ID) {
		if !topic.IsShared(e.sub.Filter) {
			s.countDurable(from.ID.Mountpoint, e.sub.Filter, is, 1) // first, so that the route is not deleted and created again
			s.countDurable(from.ID.Mountpoint, e.sub.Filter, was, -1)
		}
	}
}

// enlargeIfNeeded makes a session large if it would be with more further subscriptions. It returns
// the registration.
func (s *State) enlargeIfNeeded(cur *Session, more int) *Session {
	if cur.Large || !s.HasMoreSubscriptions(cur.ID, largeFrom-more) {
		return cur
	}
	return s.setLarge(cur, true)
}

// shrinkIfSmall makes a large session small if few subscriptions are left. It returns the
// registration.
func (s *State) shrinkIfSmall(cur *Session) *Session {
	if !cur.Large || s.HasMoreSubscriptions(cur.ID, smallFrom) {
		return cur
	}
	return s.setLarge(cur, false)
}

func (s *State) setLarge(cur *Session, large bool) *Session {
	n := *cur
	n.Large = large
	s.moveRoutes(cur, &n)
	s.putSession(cur, &n)
	return &n
}

// HasMoreSubscriptions reports whether a session has more than n subscriptions.
func (v *View) HasMoreSubscriptions(id message.SessionID, n int) bool {
	for run := range v.subs.runsOf(id.Key()) {
		if n < 0 {
			break
		}
		n -= len(run)
	}
	return n < 0
}
