package state

import (
	"github.com/mqadmin/mqadmin/internal/base/sorted"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// memberships are the shared groups of one clean session, by the filter of the subscription. A
// session leaves all of them with one deletion, however many there are, because all other commands
// wait for that. A tree copies its values when it is changed after state.copy, so GetMut returns
// memberships that no other state has.
type memberships struct {
	sorted.Map[string, *SharedMember]
}

// Copy is called by the tree that has the memberships as a value.
func (m memberships) Copy() memberships { return memberships{m.Map.Copy()} }

// newSharedMember returns the member of a shared group that a subscription makes. The node is 0 for a
// durable session. ok is false if the filter names no group.
func newSharedMember(id message.SessionID, node message.NodeID, sub message.Subscription) (m SharedMember, ok bool) {
	group, inner, ok := topic.SplitShare(sub.Filter)
	return SharedMember{Session: id, Node: node, Group: group, Subscription: sub, Inner: inner, Durable: node == 0}, ok
}

// joinShared adds a clean session of the origin to a shared group.
func (s *State) joinShared(c *metapb.Command, r *metapb.JoinShared) Result {
	cur, err := s.findSession(r.GetMountpoint(), r.GetClient(), r.GetEpoch())
	if err != nil {
		return Result{Err: err}
	}
	m, ok := newSharedMember(cur.ID, message.NodeID(c.GetOrigin()), subFromPB(r.GetSubscription()))
	if !ok {
		return Result{Err: errNotShared}
	}
	if _, ok := s.subs.get(cur.ID.Key(), m.Subscription.Filter); ok { // the session was durable before
		return Result{Existed: []bool{true}}
	}
	return Result{Existed: []bool{s.setMembership(&m)}}
}

// setMembership adds or replaces a membership of a clean session.
func (s *State) setMembership(m *SharedMember) (existed bool) {
	key := m.Session.Key()
	all, ok := s.memberships.GetMut(key)
	if !ok {
		all = memberships{sorted.NewMap[string, *SharedMember]()}
		s.memberships.Set(key, all)
	}
	old, existed := all.Set(m.Subscription.Filter, m)
	if !existed || *old != *m {
		s.emit(SharedChanged{Member: *m, Present: true})
	}
	return existed
}

// leaveShared removes a clean session of the origin from a shared group.
func (s *State) leaveShared(c *metapb.Command, r *metapb.LeaveShared) Result {
	id, left := message.SessionID{Mountpoint: r.GetMountpoint(), ClientID: r.GetClient()}, false
	if all, ok := s.memberships.Get(id.Key()); ok {
		m, ok := all.Get(r.GetFilter())
		left = ok && m.Node == message.NodeID(c.GetOrigin())
		if left {
			s.leaveGroup(m)
		}
	}
	return Result{Existed: []bool{left}}
}

// leaveGroup removes a clean session from one shared group.
func (s *State) leaveGroup(m *SharedMember) {
	s.deleteMembership(m.Session, m.Subscription.Filter)
	s.emit(SharedChanged{Member: *m})
}

// deleteMembership deletes a membership of a clean session, if there is one.
func (s *State) deleteMembership(id message.SessionID, filter string) {
	key := id.Key()
	if all, ok := s.memberships.GetMut(key); ok {
		all.Delete(filter)
		if all.Len() == 0 {
			s.memberships.Delete(key)
		}
	}
}

// leaveGroups removes a clean session from all its shared groups, because its registration ends. A
// client may have resumed a durable session as a clean one. That session remains in the groups of
// its subscriptions.
func (s *State) leaveGroups(id message.SessionID) {
	if _, ok := s.memberships.Delete(id.Key()); !ok {
		return
	}
	s.emit(GroupsLeft{Session: id})
	for e := range s.subsOf(id) {
		if m, ok := newSharedMember(id, 0, e.sub); ok {
			s.emit(SharedChanged{Member: m, Present: true})
		}
	}
}

// eachMembership calls fn for all memberships of clean sessions until it returns false.
func (v *View) eachMembership(fn func(*SharedMember) bool) {
	for _, all := range v.memberships.Scan {
		for _, m := range all.Scan {
			if !fn(m) {
				return
			}
		}
	}
}
