package state

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// register makes the origin of the command the owner of a session.
func (s *State) register(c *metapb.Command, r *metapb.Register) Result {
	id := message.SessionID{Mountpoint: r.GetMountpoint(), ClientID: r.GetClient()}
	old, _ := s.sessions.Get(id.Key())
	stamp := stampOf(c)
	if s.isRefusedByRestore(c, id) {
		return Result{Err: ErrRestoring}
	}
	if s.isRefusedByReservation(c, old) {
		if s.isOverlayMerge(c) { // its client was accepted, and has lost the session
			return Result{Err: ErrSuperseded}
		}
		return Result{Err: ErrReserved}
	}
	isConditional := r.GetIfEpoch() != nil && s.level >= LevelWills
	if isConditional && (old == nil || !old.HasEpoch(epochFromPB(r.GetIfEpoch()))) {
		if old != nil && s.isOverlayMerge(c) { // a survivor has adopted the session, and may have queued messages for it
			s.addLosingSource(c, r, old)
		}
		return Result{Err: ErrSuperseded}
	}
	if s.isOverlayMerge(c) {
		switch {
		case old != nil && old.Stamp == stamp:
			return s.registrationResult(old, old.IsConnected())
		case old != nil && (old.Stamp.After(stamp) || s.isConnectedToMajority(old, c)):
			s.addLosingSource(c, r, old)
			return Result{Err: ErrSuperseded}
		case old == nil && s.isDeletedAfter(tombSession, id.Key(), stamp):
			return Result{Err: ErrSuperseded}
		}
	} else if !s.local && s.isRegisteredInEntry(id, old) {
		return Result{Err: ErrSameEntry}
	}
	n := &Session{
		ID: id, Owner: stamp.Node, Incarnation: c.GetIncarnation(), Epoch: s.newEpoch(c), Durable: r.GetDurable(),
		Expiry: r.GetExpiry(), ConnectedAt: c.GetWall(), Stamp: stamp, OverlayIndex: OverlayIndex(c.GetStamp()),
		Since: s.ownerSince(c), WithoutQuorum: s.level >= LevelWills && c.GetOverlay(),
	}
	if t, ok := s.tombstones.Get(tombSession + id.Key()); ok {
		n.CleanStartStamp = t.stamp.Time
	}
	connected := false
	if old != nil {
		n.Stamp = s.changeStamp(c, old.Stamp)
		n.Previous = old.Owner
		n.Large = old.Large
		connected = old.IsConnected()
	}
	switch {
	case old != nil && old.Durable && !r.GetCleanStart():
		n.Present = true
		n.UpperHalf = old.UpperHalf
		n.Forgotten = old.Forgotten
		n.Sources = old.Sources
		n.CleanStartStamp = old.CleanStartStamp
		n.ResetPending, n.Copied = old.ResetPending, old.Copied
		s.inheritUser(n, old, r)
		if old.Owner == n.Owner {
			n.Since = old.Since
		} else {
			n.Sources = append(slices.Clip(old.Sources), Source{
				Node: old.Owner, Epoch: old.Epoch, Since: old.Since, Until: s.sourceUntil(), UpperHalf: old.UpperHalf,
				UntilStamp: max(n.Stamp.Time, old.Stamp.Time+1), // two nodes can issue the same time
			})
			s.moveRoutes(old, n)
		}
	case old != nil || r.GetCleanStart():
		n.CleanStartStamp = max(n.CleanStartStamp, n.Stamp.Time)
		s.wipeSubs(id, old, n, s.isOverlayMerge(c))
	}
	if !n.Present {
		n.User = s.firstUser(r)
	}
	if old != nil && !n.Present {
		s.keepFetchedJobs(old)
	}
	login, proof := chooseLogin(r, old)
	s.setLogin(n, login, proof)
	s.leaveGroups(id)
	s.replaceWill(c, r, n) // first, as observers close the former connection when the session changes
	s.putSession(old, n)
	res := s.registrationResult(s.shrinkIfSmall(n), connected)
	user := n.CountedUser()
	res.Registration.Rank = s.Usage(user).SelectRaised(old, user)
	return res
}

// isConnectedToMajority reports whether the session has a connection that the majority registered during the netsplit in which c was
// answered. The registration in c then loses, even if it is the later one, because the client is known to be connected elsewhere. A
// connection from before the netsplit has no such protection, because its client has since moved to the origin of c.
func (s *State) isConnectedToMajority(cur *Session, c *metapb.Command) bool {
	if s.level >= LevelV06 && s.members.Len() <= 2 { // there was no majority; the origin has only missed the last commit before the cut
		return false
	}
	seen := c.GetRegister().GetSeenIndex()
	return s.level >= LevelWills && seen != 0 && cur.Epoch.Index > seen && !cur.WithoutQuorum && cur.IsConnected() &&
		cur.Owner != message.NodeID(c.GetOrigin())
}

// putSession adds a registration, or replaces old by it.
func (s *State) putSession(old, n *Session) {
	replaced, _ := s.sessions.Set(n.ID.Key(), n)
	s.countSession(n, 1)
	s.countSession(replaced, -1)
	s.emit(SessionChanged{Old: old, New: n})
}

// isRegisteredInEntry reports whether an earlier command of the present log entry has registered
// the session. The index of the entry is the epoch of that registration. The session may have been
// deleted since.
func (s *State) isRegisteredInEntry(id message.SessionID, old *Session) bool {
	if old != nil {
		return old.Epoch.Index == s.index
	}
	t, ok := s.tombstones.Get(tombEpoch + id.Key())
	return ok && t.index == s.index
}

// ownerSince returns Session.Since for a new owner. It is 0 for a registration without a quorum, because the indexes of a provisional
// view cannot be compared with those of the log.
func (s *State) ownerSince(c *metapb.Command) uint64 {
	if s.local || s.isOverlayMerge(c) {
		return 0
	}
	return s.index
}

// sourceUntil returns Source.Until for the former owner, which is 0 in a provisional view.
func (s *State) sourceUntil() uint64 {
	if s.local {
		return 0
	}
	return s.index
}

// addLosingSource handles a registration without a quorum that loses against a later one: its node
// becomes a source, because it may have messages of the session.
func (s *State) addLosingSource(c *metapb.Command, r *metapb.Register, cur *Session) {
	node := message.NodeID(c.GetOrigin())
	if !r.GetDurable() || !cur.Durable || cur.Owner == node || c.GetStamp() < cur.CleanStartStamp {
		return
	}
	n := *cur
	epoch := message.Epoch{Cluster: s.cluster, Generation: s.generation.Number, Index: OverlayIndex(c.GetStamp())}
	if n.prependSource(node, epoch, c.GetStamp()) {
		s.putSession(cur, &n)
	}
}

// prependSource adds the node of a registration that has lost against the present one as the oldest source. It returns false if the
// session has that source already.
func (s *Session) prependSource(node message.NodeID, epoch message.Epoch, stamp uint64) (isAdded bool) {
	src := Source{Node: node, Epoch: epoch, UntilStamp: min(stamp+1, s.Stamp.Time)}
	if slices.ContainsFunc(s.Sources, func(known Source) bool { return known.isSameTenure(src) && !known.Copied }) {
		return false
	}
	s.Sources = append([]Source{src}, s.Sources...)
	return true
}

// registrationResult returns the answer to a Register command.
func (s *State) registrationResult(n *Session, connected bool) Result {
	return Result{Registration: &Registration{Session: *n, Index: s.index, Connected: connected}}
}

// findSession returns a session. If e is not its epoch, it returns ErrStaleEpoch as well.
func (s *State) findSession(mountpoint, client string, e *metapb.Epoch) (*Session, error) {
	key := message.SessionID{Mountpoint: mountpoint, ClientID: client}.Key()
	cur, ok := s.sessions.Get(key)
	if !ok {
		return nil, ErrNoSession
	}
	if !cur.HasEpoch(epochFromPB(e)) {
		return cur, ErrStaleEpoch
	}
	return cur, nil
}

// endRegistration records the end of a connection: a clean session is deleted, a durable one is offline.
func (s *State) endRegistration(c *metapb.Command, r *metapb.Release) Result {
	cur, err := s.findSession(r.GetMountpoint(), r.GetClient(), r.GetEpoch())
	if err != nil {
		return Result{Err: err}
	}
	if !r.GetDurable() {
		s.removeSession(cur, s.dateEnd(c, cur))
		return Result{}
	}
	n := *cur
	n.Durable = true
	n.Expiry = r.GetExpiry()
	n.OfflineSince = max(r.GetAt(), 1)
	n.Absence = AbsenceEnded
	s.putSession(cur, &n)
	return Result{}
}

// dateEnd returns the stamp of the tombstone for a session that ends with its connection.
//
// For example, a client with a clean session loses its way to node A during a cut, and connects to node B. A notices that only when
// the keep-alive has passed. With that late stamp, its tombstone would delete the registration on B in the merge. The tombstone is
// therefore dated just after the registration that it ends.
func (s *State) dateEnd(c *metapb.Command, cur *Session) Stamp {
	if !cur.Durable && !cur.Present && s.level >= LevelV06 {
		return Stamp{Time: cur.Stamp.Time + 1, Node: cur.Stamp.Node}
	}
	return s.changeStamp(c, cur.Stamp)
}

// deleteSession deletes a session. Without an epoch it deletes any registration of it.
func (s *State) deleteSession(c *metapb.Command, r *metapb.DeleteSession) Result {
	cur, err := s.findSession(r.GetMountpoint(), r.GetClient(), r.GetEpoch())
	switch {
	case cur == nil, err != nil && r.GetEpoch() != nil:
		return Result{Err: err}
	case s.isOverlayMerge(c) && cur.Stamp.After(stampOf(c)):
		return Result{Err: ErrSuperseded}
	}
	s.removeSession(cur, s.changeStamp(c, cur.Stamp))
	return Result{}
}

// removeSession deletes a session with its subscriptions, and leaves a tombstone.
func (s *State) removeSession(cur *Session, st Stamp) {
	s.dropSubs(cur, slices.Collect(s.subsOf(cur.ID)))
	s.leaveGroups(cur.ID)
	s.keepFetchedJobs(cur)
	deleted, _ := s.sessions.Delete(cur.ID.Key())
	s.countSession(deleted, -1)
	s.addTombstone(tombSession, cur.ID.Key(), st)
	if cur.Epoch.Index == s.index {
		s.addTombstone(tombEpoch, cur.ID.Key(), st)
	}
	s.emit(SessionChanged{Old: cur})
}

// removeSource removes a source that has no more messages of the session.
func (s *State) removeSource(r *metapb.StrikeSource) Result {
	id := message.SessionID{Mountpoint: r.GetMountpoint(), ClientID: r.GetClient()}
	cur, ok := s.sessions.Get(id.Key())
	if !ok {
		return Result{Err: ErrNoSession}
	}
	removed := sourceFromPB(r.GetSource())
	i := slices.IndexFunc(cur.Sources, removed.isSameTenure)
	if i < 0 {
		return Result{} // removed before
	}
	n := *cur
	n.Sources = slices.Delete(slices.Clone(cur.Sources), i, i+1)
	if len(n.Sources) == 0 {
		n.Sources = nil
	}
	if !n.HasSource(removed.Node) {
		n.Copied = withoutNode(n.Copied, removed.Node)
	}
	s.putSession(cur, &n)
	return Result{}
}

// setHalf records which packet identifiers the owner uses, and whether the client has lost its
// messages in flight.
func (s *State) setHalf(r *metapb.SetHalf) Result {
	cur, err := s.findSession(r.GetMountpoint(), r.GetClient(), r.GetEpoch())
	if err != nil {
		return Result{Err: err}
	}
	n := *cur
	switch {
	case r.GetConfirmed():
		n.ResetPending = false
	case r.GetForgotten():
		n.UpperHalf = r.GetUpper()
		n.Forgotten = s.index
		n.ResetPending = s.level >= levelResets
	case cur.UpperHalf != r.GetUpper():
		n.UpperHalf = r.GetUpper()
	default:
		return Result{}
	}
	s.putSession(cur, &n)
	return Result{}
}

// importSession adds a session of a former cluster of its owner. Epochs of another cluster are
// older than all of this one. So an existing registration stays, and gets the importing node as its
// oldest source and the subscriptions that it lacks.
func (s *State) importSession(c *metapb.Command, r *metapb.ImportSession) Result {
	if id := r.GetRestore(); id != 0 && id != s.restore {
		return Result{Err: ErrRestoreReplaced}
	}
	in := sessionFromPB(r.GetSession())
	if s.level < levelUser { // some member would not store these fields
		in.User, in.SubscriptionsRemoved = nil, false
	}
	s.setLogin(in, in.Login(), in.Proof)
	in.ResetPending = in.ResetPending && s.level >= levelResets
	if s.level < LevelReplicas {
		in.forgetCopied()
	}
	in.WithoutQuorum = false // the import is a registration with a quorum
	cur, _ := s.sessions.Get(in.ID.Key())
	if cur != nil && cur.Stamp == in.Stamp && cur.Owner == message.NodeID(c.GetOrigin()) {
		return s.registrationResult(cur, cur.IsConnected()) // imported before
	}
	n := in
	n.Owner = message.NodeID(c.GetOrigin())
	n.Incarnation = c.GetIncarnation()
	n.Epoch = s.newEpoch(c)
	n.OverlayIndex = 0
	n.Since = s.ownerSince(c)
	n.Forgotten = 0
	var err error
	if cur != nil {
		err = ErrSuperseded
		if !cur.Durable || !in.Durable {
			return Result{Err: err}
		}
		kept := *cur
		n = &kept
		n.ResetPending = n.ResetPending || in.ResetPending
		n.SubscriptionsRemoved = n.SubscriptionsRemoved || in.SubscriptionsRemoved
		if n.User == nil || in.User == nil || *n.User != *in.User {
			n.User = nil // the session now has the subscriptions of both users
			s.setLogin(n, cur.Login(), cur.Proof)
		}
		if origin := message.NodeID(c.GetOrigin()); cur.Owner != origin {
			n.prependSource(origin, in.Epoch, in.Stamp.Time)
		}
	}
	if cur == nil {
		s.addWill(n, r.GetWill())
	}
	s.putSession(cur, n)
	n = s.enlargeIfNeeded(n, len(r.GetSubscriptions()))
	var added []message.Subscription
	for _, p := range r.GetSubscriptions() {
		sub := subFromPB(p)
		if _, ok := s.subs.get(n.ID.Key(), sub.Filter); !ok {
			added = append(added, s.setSub(n, sub, n.Stamp))
		}
	}
	if len(added) > 0 {
		s.emit(SubscriptionsChanged{Session: n.ID, Added: added})
	}
	res := s.registrationResult(n, n.IsConnected())
	res.Err = err
	return res
}
