package state

import (
	"iter"

	"github.com/mqadmin/mqadmin/internal/base/sorted"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// tombKey returns the key of a tombstone for a subscription.
func tombKey(session, filter string) string { return session + "\x00" + filter }

// subsOf iterates over the subscriptions of a session, ordered by filter.
func (v *View) subsOf(id message.SessionID) iter.Seq[subEntry] {
	return func(yield func(subEntry) bool) {
		key := id.Key()
		for run := range v.subs.runsOf(key) {
			for _, h := range run {
				if !yield(subEntry{key, h}) {
					return
				}
			}
		}
	}
}

// setSub adds or replaces a subscription, and updates its route or shared group. The returned
// subscription shares the string of its filter with the route.
func (s *State) setSub(owner *Session, sub message.Subscription, st Stamp) message.Subscription {
	m, shared := newSharedMember(owner.ID, 0, sub)
	if !shared {
		sub.Filter = s.countDurable(owner.ID.Mountpoint, sub.Filter, routeNodeOf(owner), 1)
	}
	old, existed := s.subs.set(owner.ID.Key(), stampedSub{sub, st})
	switch {
	case shared && (!existed || old.sub != sub):
		s.deleteMembership(owner.ID, sub.Filter)
		s.emit(SharedChanged{Member: m, Present: true})
	case !shared && existed:
		s.countDurable(owner.ID.Mountpoint, sub.Filter, routeNodeOf(owner), -1) // it was counted twice
	}
	return sub
}

// wipeSubs deletes the subscriptions from before the registration n. If n was made without a
// quorum, subscriptions that other nodes have added later stay.
func (s *State) wipeSubs(id message.SessionID, old, n *Session, merging bool) {
	if old == nil {
		return
	}
	var gone []subEntry
	for e := range s.subsOf(id) {
		if !merging || e.stamp.Time <= n.CleanStartStamp {
			gone = append(gone, e)
		}
	}
	s.dropSubs(old, gone)
	s.moveRoutes(old, n)
}

// dropSubs removes subscriptions and emits one event for all.
func (s *State) dropSubs(owner *Session, gone []subEntry) {
	if len(gone) == 0 {
		return
	}
	removed := make([]string, len(gone))
	for i, e := range gone {
		s.dropSub(owner, e)
		removed[i] = e.sub.Filter
	}
	s.emit(SubscriptionsChanged{Session: owner.ID, Removed: removed})
}

// dropSub removes a subscription, also from its route or shared group. The caller emits the event of
// the subscription.
func (s *State) dropSub(owner *Session, e subEntry) {
	s.subs.remove(e.session, e.sub.Filter)
	if m, shared := newSharedMember(owner.ID, 0, e.sub); shared {
		s.emit(SharedChanged{Member: m})
		return
	}
	s.countDurable(owner.ID.Mountpoint, e.sub.Filter, routeNodeOf(owner), -1)
}

// subscribe adds or replaces subscriptions of a durable session.
func (s *State) subscribe(c *metapb.Command, r *metapb.Subscribe) Result {
	cur, err := s.findSession(r.GetMountpoint(), r.GetClient(), r.GetEpoch())
	if cur == nil || err != nil && !s.isOverlayMerge(c) {
		return Result{Err: err}
	}
	session := cur.ID.Key()
	cur = s.enlargeIfNeeded(cur, len(r.GetSubscriptions()))
	res := Result{Existed: make([]bool, len(r.GetSubscriptions()))}
	var added []message.Subscription
	for i, p := range r.GetSubscriptions() {
		sub, st := subFromPB(p), stampOf(c)
		old, ok := s.subs.get(session, sub.Filter)
		res.Existed[i] = ok
		if s.isOverlayMerge(c) {
			isReplaced := ok && !st.After(old.stamp)
			if st.Time < cur.CleanStartStamp || isReplaced || s.isDeletedAfter(tombSub, tombKey(session, sub.Filter), st) {
				continue
			}
		}
		if ok {
			st = s.changeStamp(c, old.stamp)
		}
		added = append(added, s.setSub(cur, sub, st))
	}
	if len(added) > 0 {
		s.emit(SubscriptionsChanged{Session: cur.ID, Added: added})
	}
	return res
}

// unsubscribe removes subscriptions of a durable session, and leaves a tombstone for each filter.
func (s *State) unsubscribe(c *metapb.Command, r *metapb.Unsubscribe) Result {
	cur, err := s.findSession(r.GetMountpoint(), r.GetClient(), r.GetEpoch())
	if cur == nil || err != nil && !s.isOverlayMerge(c) {
		return Result{Err: err}
	}
	session := cur.ID.Key()
	res := Result{Existed: make([]bool, len(r.GetFilters()))}
	var removed []string
	for i, f := range r.GetFilters() { // a repeated filter does not exist the second time
		st := stampOf(c)
		e, ok := s.subs.get(session, f)
		if ok && s.isOverlayMerge(c) && e.stamp.After(st) {
			continue
		}
		if ok {
			st = s.changeStamp(c, e.stamp)
			s.dropSub(cur, e)
			removed, res.Existed[i] = append(removed, e.sub.Filter), true
		}
		s.addTombstone(tombSub, tombKey(session, f), st)
	}
	if len(removed) > 0 {
		s.emit(SubscriptionsChanged{Session: cur.ID, Removed: removed})
		s.shrinkIfSmall(cur)
	}
	return res
}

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
