package state

import (
	"strings"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// The state counts the sessions of each user, and estimates the memory of durable sessions. The numbers change the effect of no
// command, so members of different versions need not agree on them.

// Usage counts the sessions of a user.
type Usage struct {
	// Connections are those of the Sessions that are online.
	Connections, Sessions int32
}

// SelectRaised keeps the counts that rise when a client of user connects to a session, and sets the others to 0. former is nil
// if the session does not exist.
func (u Usage) SelectRaised(former *Session, user string) Usage {
	switch {
	case former == nil || former.CountedUser() != user:
		return u
	case former.IsConnected():
		return Usage{}
	}
	return Usage{Connections: u.Connections}
}

// CountedUser returns the name of the user whose Usage includes the session, or "" if there is none.
func (s *Session) CountedUser() string {
	login := s.Login()
	if login == nil || s.ID.Has(message.BuiltIn) {
		return ""
	}
	return login.Name
}

// Usage returns what the clients of a user have in the whole cluster.
func (v *View) Usage(user string) Usage {
	u, _ := v.usage.Get(user)
	return u
}

// countSession adds a session to the totals, or removes it if sign is -1. e may be nil.
func (s *State) countSession(e *Session, sign int32) {
	if e == nil {
		return
	}
	s.sessionMemory += int64(sign) * estimateSession(e)
	user := e.CountedUser()
	if user == "" {
		return
	}
	u := s.Usage(user)
	u.Sessions += sign
	if e.IsConnected() {
		u.Connections += sign
		s.countConnection(user, e.Owner, sign)
	}
	if u.Sessions == 0 {
		s.usage.Delete(user)
	} else {
		s.usage.Set(user, u)
	}
}

// CountConnections returns the part of Usage.Connections that is on one node.
func (v *View) CountConnections(user string, node message.NodeID) int32 {
	n, _ := v.connections.Get(connectionsKey(user, node))
	return n
}

func connectionsKey(user string, node message.NodeID) string { return node.String() + user }

func (s *State) countConnection(user string, node message.NodeID, sign int32) {
	key := connectionsKey(user, node)
	if n, _ := s.connections.Get(key); n+sign == 0 {
		s.connections.Delete(key)
	} else {
		s.connections.Set(key, n+sign)
	}
}

// SessionMemory returns the estimated memory of all durable sessions and their subscriptions, without messages. It assumes that
// one node owns all of them, as it does when the other of two has failed.
func (v *View) SessionMemory() int64 { return v.sessionMemory + v.subs.memory }

// MemoryOf returns the part of SessionMemory that belongs to one session.
func (v *View) MemoryOf(s *Session) int64 {
	bytes := estimateSession(s)
	for e := range v.subsOf(s.ID) {
		bytes += EstimateSubscription(e.sub.Filter)
	}
	return bytes
}

func estimateSession(s *Session) int64 {
	const perSession, copies = 1536, 3
	if !s.Durable {
		return 0
	}
	return int64(perSession + copies*(len(s.ID.Mountpoint)+len(s.ID.ClientID)+len(s.CountedUser())))
}

// EstimateSubscription returns the bytes that a subscription of a durable session keeps in the metadata and the router.
func EstimateSubscription(filter string) int64 {
	const perSubscription, perLevel, copies = 256, 96, 2
	return int64(perSubscription + perLevel*strings.Count(filter, "/") + copies*len(filter))
}
