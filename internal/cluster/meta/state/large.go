package state

import (
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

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
