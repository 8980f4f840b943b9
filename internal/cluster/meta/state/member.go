package state

import (
	"fmt"
	"slices"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// bootstrap gives a new cluster its id, its level and its first member.
func (s *State) bootstrap(c *metapb.Command, b *metapb.Bootstrap) Result {
	if s.cluster != 0 {
		return Result{Err: errBootstrapped}
	}
	s.cluster, s.level = message.ClusterID(b.GetCluster()), b.GetLevel()
	if s.level >= LevelReplicas {
		s.firstLevel = s.level
	}
	s.emit(LevelChanged{Level: s.level})
	return s.putMember(c, b.GetMember())
}

// putMember adds a member, unless its version is too old, or corrects its name, address and
// version.
func (s *State) putMember(c *metapb.Command, p *metapb.Member) Result {
	n := MemberFromPB(p)
	if s.level < LevelV06 { // some member would not store them
		n.Witness, n.Zone = false, ""
	}
	old, ok := s.members.Get(n.ID)
	if ok {
		n.Incarnation = old.Incarnation
		n.Up = old.Up
		n.JoinedAt = old.JoinedAt
		n.Joining = old.Joining
	} else {
		if n.Level < s.level {
			return Result{Err: ErrOldMember}
		}
		n.JoinedAt = c.GetWall()
		s.outdateReplica(n.ID)
		o, _ := s.origins.Get(n.ID)
		n.Incarnation = max(n.Incarnation, o.Incarnation)
		n.Up = true
		n.Joining = n.ID != message.NodeID(c.GetOrigin())
	}
	s.setMember(old, *n)
	return Result{}
}

// setMember adds a member, or replaces old by it if they differ.
func (s *State) setMember(old *Member, n Member) {
	if old == nil || n != *old {
		s.members.Set(n.ID, &n)
		s.emit(MemberChanged{Old: old, New: &n})
	}
}

// endJoining records that a member has completed its join: it has proposed its first command.
func (s *State) endJoining(id message.NodeID) {
	if old, ok := s.members.Get(id); ok {
		n := *old
		n.Joining = false
		s.setMember(old, n)
	}
}

// checkEmpty returns the reason why a node may not be removed as planned, or nil. A tenure whose session is on a node that is down
// does not count, because only that node could end it. The leaving node has made sure that such a queue is empty.
func (s *State) checkEmpty(node message.NodeID, r *metapb.Retire) error {
	if r.GetJobs() > 0 {
		return fmt.Errorf("%w: it has %d jobs or delayed messages", ErrNotEmpty, r.GetJobs())
	}
	if s.restore != 0 {
		return fmt.Errorf("%w: a backup is being restored", ErrNotEmpty)
	}
	for _, session := range s.sessions.Scan {
		if !session.Durable {
			continue
		}
		if session.Owner == node {
			return fmt.Errorf("%w: it has the session %s", ErrNotEmpty, session.ID)
		}
		if owner, ok := s.members.Get(session.Owner); ok && owner.Up && session.HasSource(node) {
			return fmt.Errorf("%w: node %s has not fetched the queue of session %s", ErrNotEmpty, owner.Name, session.ID)
		}
	}
	return nil
}

// dropMember removes a member. Its later commands are refused, and its durable sessions stay until
// another node registers them.
func (s *State) dropMember(c *metapb.Command, id message.NodeID) Result {
	old, ok := s.members.Get(id)
	if !ok {
		return Result{Err: ErrNoMember}
	}
	o, _ := s.origins.Get(id)
	o.Fenced = max(o.Fenced, o.Incarnation, old.Incarnation)
	if s.level >= LevelSeals {
		o.RemovedName = old.Name
	}
	s.origins.Set(id, o)
	s.endIncarnations(id, o.Fenced, c.GetWall(), true)
	s.members.Delete(id)
	s.endMoves()
	s.dropHolder(id)
	s.adaptReplicas()
	if old.Witness && !old.Joining && !s.HasWitness() {
		s.allowGoingAlone()
	}
	if s.stopHolder == id {
		s.stopHolder = 0
	}
	s.emit(MemberChanged{Old: old})
	return Result{}
}

// HasRemovedMember reports whether a member of this name has ever been removed. Removals below LevelSeals are not recorded.
func (v *View) HasRemovedMember(name string) bool {
	return name != "" && slices.ContainsFunc(v.origins.Values(), func(o Origin) bool { return o.RemovedName == name })
}

// nodeUp records that a node has started. Clean sessions and routes of its earlier incarnations end.
func (s *State) nodeUp(c *metapb.Command, r *metapb.NodeUp) Result {
	id := message.NodeID(r.GetNode())
	old, ok := s.members.Get(id)
	if !ok {
		return Result{Err: ErrNoMember}
	}
	o, _ := s.origins.Get(id)
	switch {
	case r.GetIncarnation() <= o.Fenced || r.GetIncarnation() < old.Incarnation:
		return Result{Err: ErrFenced}
	case r.GetIncarnation() > o.Incarnation:
		s.endIncarnations(id, r.GetIncarnation(), c.GetWall(), false)
		o.Incarnation, o.Sequence = r.GetIncarnation(), 0
		s.origins.Set(id, o)
	}
	n := *old
	n.Up, n.Incarnation = true, r.GetIncarnation()
	s.setMember(old, n)
	return Result{}
}

// nodeDown fences an incarnation: its later commands are refused. A survivor's command applies only to its own view,
// because the other node is back when it can be committed.
func (s *State) nodeDown(c *metapb.Command, r *metapb.NodeDown) Result {
	if s.isOverlayMerge(c) {
		return Result{}
	}
	id := message.NodeID(r.GetNode())
	old, ok := s.members.Get(id)
	if !ok {
		return Result{Err: ErrNoMember}
	}
	o, _ := s.origins.Get(id)
	if r.GetIncarnation() < o.Incarnation || r.GetIncarnation() < old.Incarnation {
		return Result{Err: ErrFenced} // the node is back with a later incarnation
	}
	o.Fenced = max(o.Fenced, r.GetIncarnation())
	s.origins.Set(id, o)
	s.endIncarnations(id, r.GetIncarnation(), c.GetWall(), true)
	n := *old
	n.Up, n.Incarnation = false, r.GetIncarnation()
	s.setMember(old, n)
	return Result{}
}

// endIncarnations deletes the clean sessions, routes and shared members of all incarnations of a
// node before inc, and of inc itself if inclusive. Durable sessions are offline from wall on;
// whether their clients have disconnected is only certain if the node has a later incarnation. It
// scans the whole state, because nodes rarely start or stop.
func (s *State) endIncarnations(node message.NodeID, inc uint32, wall int64, inclusive bool) {
	absence := AbsenceEnded
	if inclusive {
		absence = AbsenceOwnerDown
	}
	s.orphanWills(node, inc, inclusive)
	for _, e := range s.sessions.Copy().Scan { // a copy, because the loop changes the sessions
		hasEnded := e.Incarnation < inc || inclusive && e.Incarnation == inc
		switch {
		case e.Owner != node || !hasEnded:
		case !e.Durable:
			s.removeSession(e, Stamp{Time: max(s.stamp, e.Stamp.Time) + 1, Node: e.Stamp.Node})
		case e.IsConnected(), e.Absence == AbsenceOwnerDown && !inclusive:
			n := *e
			n.OfflineSince, n.Absence = max(wall, 1), absence
			s.putSession(e, &n)
		}
	}
	for _, r := range s.routes.Copy().Scan {
		if slices.ContainsFunc(r.nodes, func(n routeNode) bool { return n.clean && n.node == node }) {
			s.editRoute(r.mountpoint(), r.filter(), node, func(n *routeNode) { n.clean = false })
		}
	}
	for _, all := range s.memberships.Copy().Scan {
		for _, m := range all.Scan {
			if m.Node == node {
				s.leaveGroup(m)
			}
		}
	}
}

// DataNodes returns the members that can have clients and messages, ordered by id.
func (v *View) DataNodes() []*Member {
	return slices.DeleteFunc(v.Members(), func(m *Member) bool { return m.Witness })
}

// HasWitness reports whether a witness has joined. One that may still undo its join does not count, because it has no vote.
func (v *View) HasWitness() bool {
	return slices.ContainsFunc(v.Members(), func(m *Member) bool { return m.Witness && !m.Joining })
}

// StopHolder returns the member that has reserved the right to stop, if there is one.
func (v *View) StopHolder() (*Member, bool) { return v.members.Get(v.stopHolder) }

// reserveStop grants or ends the reservation of the proposing node. It has no effect while another member holds one.
func (s *State) reserveStop(c *metapb.Command) {
	node := message.NodeID(c.GetOrigin())
	switch holder, isReserved := s.StopHolder(); {
	case isReserved && holder.ID != node:
	case c.GetReserveStop().GetRelease():
		s.stopHolder = 0
	default:
		s.stopHolder = node
	}
}

// GenerationEnd is the end of a generation: a forced recovery continued the cluster without the members
// that are gone. Index and Stamp are those of the first command of the next generation, which contains
// all earlier changes.
type GenerationEnd = metapb.Parting

func endedGeneration(p *GenerationEnd) message.Generation {
	return message.Generation{Number: p.GetNumber(), Random: p.GetRandom()}
}

// lastKeptIndex returns the last log index of an ended generation that the survivors had. A recovery appends two entries
// after it, the Raft configuration and the first command, so the other members may have used those indexes differently.
func lastKeptIndex(p *GenerationEnd) uint64 { return max(p.GetIndex(), 2) - 2 }

// beginGeneration ends the present generation and gives up members. It applies at every level: all
// remaining members know the command, as Recover has checked.
func (s *State) beginGeneration(c *metapb.Command, b *metapb.BeginGeneration) {
	p := &GenerationEnd{Number: s.generation.Number, Random: s.generation.Random, Index: s.index, Stamp: c.GetStamp()}
	for _, id := range b.GetGone() {
		if m, ok := s.members.Get(message.NodeID(id)); ok {
			p.Gone = append(p.Gone, MemberToPB(m))
			s.dropMember(c, m.ID)
		}
	}
	s.generationEnds = append(slices.Clip(s.generationEnds), p)
	s.generation = message.Generation{Number: b.GetNumber(), Random: b.GetRandom()}
	s.level = max(s.level, LevelGenerations)
}

// GenerationEnds returns the ends of former generations, oldest first.
func (v *View) GenerationEnds() []*GenerationEnd { return v.generationEnds }

// HasFormerGeneration reports whether the cluster had that generation before a forced recovery.
func (v *View) HasFormerGeneration(g message.Generation) bool {
	return slices.ContainsFunc(v.generationEnds, func(p *GenerationEnd) bool { return endedGeneration(p) == g })
}

// generationOf returns the generation with that number in the history of the state.
func (v *View) generationOf(number uint32) message.Generation {
	for _, p := range v.generationEnds {
		if p.GetNumber() == number {
			return endedGeneration(p)
		}
	}
	return v.generation
}

// FindParting returns the end of the last generation that this view shares with a former state of the same cluster. Everything up to
// that point, the parting, is in both. The result is empty for another cluster.
func (v *View) FindParting(former *View) *GenerationEnd {
	if former.cluster != v.cluster {
		return &GenerationEnd{}
	}
	for _, p := range slices.Backward(v.generationEnds) {
		if former.generationOf(p.GetNumber()) == endedGeneration(p) {
			return p
		}
	}
	return &GenerationEnd{}
}

// IsImportNeeded reports whether a joining node has to import a session of its former state. If the
// state is of the same cluster, this cluster has all sessions from before the parting, or has
// deleted them since. Sessions registered without a quorum are excluded, because the journal brings
// them.
func (v *View) IsImportNeeded(former *View, e *Session, joined message.NodeID) bool {
	if former.cluster != v.cluster {
		return true
	}
	p := v.FindParting(former)
	isAfterParting := e.Epoch.Generation > p.GetNumber() || e.Epoch.Index > lastKeptIndex(p)
	return e.Owner == joined && e.Epoch.Index < OverlayIndex(0) && isAfterParting
}

// HasLostRegistration reports whether a forced recovery has dropped the registration with an epoch, because the
// surviving members did not have it. A later clean start of the session makes it irrelevant.
func (v *View) HasLostRegistration(id message.SessionID, e message.Epoch) bool {
	s, exists := v.Session(id)
	return e.Cluster == v.cluster && e.Index < OverlayIndex(0) && slices.ContainsFunc(v.generationEnds, func(end *GenerationEnd) bool {
		hasStartedClean := exists && s.CleanStartStamp > end.GetStamp()
		return end.GetNumber() == e.Generation && e.Index > lastKeptIndex(end) && !hasStartedClean
	})
}
