package meta

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/cluster/membership/stage"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

// activeState returns the state that is read: the provisional view if there is one, otherwise the committed
// state. The caller holds mu.
func (s *Store) activeState() *state.State {
	if s.provisional != nil {
		return s.provisional
	}
	return s.raftNode.state
}

// committed returns an immutable copy of the committed state. It is empty while Raft is being restarted.
func (s *Store) committed() *state.View {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.raftNode == nil {
		return &state.New(nil).View
	}
	return &s.raftNode.state.Copy().View
}

// View returns an immutable copy of the current state.
func (s *Store) View() *state.View {
	s.mu.Lock()
	defer s.mu.Unlock()
	return &s.activeState().Copy().View
}

// Usage returns what the clients of a user have in the whole cluster.
func (s *Store) Usage(user string) state.Usage {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.activeState().Usage(user)
}

// CountConnections returns the number of a user's clients that are registered as connected to a node.
func (s *Store) CountConnections(user string, node message.NodeID) int32 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.activeState().CountConnections(user, node)
}

// SessionMemory returns the estimated memory of all durable sessions.
func (s *Store) SessionMemory() int64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.activeState().SessionMemory()
}

// Session returns the registration of a session.
func (s *Store) Session(id message.SessionID) (*state.Session, bool) {
	slot := s.mu.findSlot(id)
	if cached := slot.Load(); cached != nil && cached.ID == id {
		return cached, true
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	session, ok := s.activeState().Session(id)
	if ok {
		slot.Store(session)
	}
	return session, ok
}

// Cluster returns the id of the cluster in the current state.
func (s *Store) Cluster() message.ClusterID {
	if cached := s.mu.cluster.Load(); cached != 0 {
		return message.ClusterID(cached)
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	id, _ := s.readCluster()
	s.mu.cluster.Store(uint64(id))
	return id
}

// readCluster returns zeros before open has set node, because other members may call that early. The caller holds mu.
func (s *Store) readCluster() (message.ClusterID, message.Generation) {
	if s.raftNode == nil && s.provisional == nil {
		return 0, message.Generation{}
	}
	return s.activeState().Cluster()
}

// Membership returns the cluster that this node belongs to. After a join, reads continue from the
// old state until the journalled commands have reached the new cluster; Membership already returns
// the new one.
func (s *Store) Membership() (message.ClusterID, message.Generation, []*state.Member) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	st := s.activeState()
	if s.preJoinState != nil && s.raftNode != nil && s.raftNode.state.ClusterID() != 0 {
		st = s.raftNode.state
	}
	cluster, generation := st.Cluster()
	return cluster, generation, st.Members()
}

// Subscriptions returns the subscriptions of a registered session, ordered by
// filter.
func (s *Store) Subscriptions(id message.SessionID) []message.Subscription {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.activeState().Subscriptions(id)
}

// CountSubscriptions returns the number of subscriptions of a registered session.
func (s *Store) CountSubscriptions(id message.SessionID) int {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.activeState().CountSubscriptions(id)
}

// Subscription returns the subscription of a registered session with this filter.
func (s *Store) Subscription(id message.SessionID, filter string) (message.Subscription, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.activeState().Subscription(id, filter)
}

// Sessions calls fn for each session, in order, until it returns false. It uses one View.
func (s *Store) Sessions(fn func(*state.Session) bool) { s.View().Sessions(message.SessionID{}, fn) }

// Member returns one member.
func (s *Store) Member(id message.NodeID) (*state.Member, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.activeState().Member(id)
}

// IsDeclaredDown reports whether a node is a member that was declared down.
func (s *Store) IsDeclaredDown(id message.NodeID) bool {
	m, ok := s.Member(id)
	return ok && !m.Up
}

// IsMember reports whether a node is a member.
func (s *Store) IsMember(id message.NodeID) bool {
	_, ok := s.Member(id)
	return ok
}

// NameOf returns the name of a node for operators. It is the id if the node is not a member.
func (s *Store) NameOf(id message.NodeID) string {
	if m, ok := s.Member(id); ok {
		return m.Name
	}
	return id.String()
}

// Members returns all members, ordered by id.
func (s *Store) Members() []*state.Member {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.activeState().Members()
}

// Applied returns the last index that is applied on this node and that its observer has processed.
func (s *Store) Applied() uint64 { return s.indexes.applied.load() }

// WaitApplied returns when index is applied on this node.
func (s *Store) WaitApplied(ctx context.Context, index uint64) error {
	return s.indexes.applied.wait(ctx, s.ctx.Done(), index)
}

// Incarnation returns the incarnation of this node's commands.
func (s *Store) Incarnation() uint32 { return s.proposer.status().incarnation }

// HasLease reports whether this node holds a lease, so that a change becomes visible only after this node has applied it. It is also
// true during a netsplit, because no leader could grant one, and the netsplit settings then decide what the node may do.
func (s *Store) HasLease() bool { return s.HasLeaseFor(0) }

// HasLeaseFor reports whether the lease lasts for d even without further contact with the leader.
func (s *Store) HasLeaseFor(d time.Duration) bool {
	if s.lease.resigned.Load() {
		return false
	}
	if l := s.leading.Load(); l != nil {
		now := time.Now()
		if now.Add(d).Sub(l.raftNode.lastMajorityContact(now)) < formerLease {
			return true
		}
	}
	return s.lease.until.Load() > s.monotonic()+int64(d) || s.IsIsolated()
}

// IsIsolated reports whether this node is in a netsplit: it has found no leader within Config.NetsplitGrace.
func (s *Store) IsIsolated() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.mode == isolated
}

// readStatus returns the part of Status that does not depend on Raft.
func (s *Store) readStatus() Status {
	s.mu.RLock()
	defer s.mu.RUnlock()
	st := Status{
		Quorum: s.mode.hasLeader(), Provisional: s.provisional != nil,
		Merging: s.Stage().IsCopying() || s.preJoinState != nil,
	}
	if s.mode == isolated {
		st.NetsplitSince = s.modeSince
	}
	st.Cluster, st.Generation = s.readCluster()
	return st
}

// Changes is woken when the state that is read, the Stage or the mode may have changed, and when the store closes. In a busy cluster that
// happens with every log entry, so a condition must be cheap. The lease, the Voters and the loss of a Leader change without it.
func (s *Store) Changes() *latch.Changes { return &s.changes }

// finishChange releases applyMu, and wakes the goroutines that wait for Changes.
func (s *Store) finishChange() {
	s.applyMu.Unlock()
	s.changes.Wake()
}

// Status returns the state of the store.
func (s *Store) Status() Status {
	st := s.readStatus()
	st.Overlay = s.proposer.status().journalled
	if n := s.currentRaftNode(); n != nil && s.ctx.Err() == nil {
		st.Leader = n.leader()
		st.Leads = st.Leader == s.self()
		st.Voters = slices.Sorted(slices.Values(n.voters()))
	}
	return st
}

// Status is the state of the store at one moment.
type Status struct {
	Leader     message.NodeID
	Leads      bool             // this node is the leader
	Voters     []message.NodeID // ordered
	Cluster    message.ClusterID
	Generation message.Generation
	// Quorum: the node has contact with a leader that has a quorum. NetsplitSince is zero until
	// Config.NetsplitGrace has passed without one.
	Quorum        bool
	NetsplitSince time.Time
	// Provisional: no leader has confirmed the state that is read, which is that of the disk at the start,
	// or of a netsplit.
	Provisional bool
	// Merging: the node has set metadata aside for a join, and has neither restored nor merged it.
	Merging bool
	// Overlay is the number of commands in the journal.
	Overlay int
}

// IsConfirmed reports whether the node has contact with a leader, and reads a state that a leader has confirmed.
func (st Status) IsConfirmed() bool { return st.Quorum && !st.Provisional }

// IsCurrent reports whether the state is confirmed and complete: no join is still carrying sessions over into it.
func (st Status) IsCurrent() bool { return st.IsConfirmed() && !st.Merging }

// mode is the contact of this node with a leader that has a quorum. Only the run loop changes it.
//
//	                  a leader answers
//	Open ──▶ searching ──────────────▶ following        any ── PrepareJoin ──▶ joining
//	          │     ▲                   │    ▲                                  │   ▲
//	          │     └─ the leader is lost    │          the new leader answers  │   │  it is lost
//	          │                              │                                  ▼   │
//	          └─ NetsplitGrace ─▶ isolated ──┘                                 admitted
//
// CommitJoin and AbortJoin lead back to searching.
type mode byte

const (
	// searching: no leader is known. Changes wait for one.
	searching mode = iota
	// following: the leader, which may be this node, has confirmed its quorum.
	following
	// isolated: there is a netsplit. Permitted changes are journalled and applied to the provisional view.
	isolated
	// joining: this node is an empty replica of another cluster, whose leader it has not found yet.
	joining
	// admitted: the leader of the other cluster has confirmed its quorum.
	admitted
)

// hasLeader reports whether a leader has confirmed its quorum.
func (m mode) hasLeader() bool { return m == following || m == admitted }

// setMode changes the mode, and counts netsplits.
func (s *Store) setMode(m mode) {
	defer s.changes.Wake()
	s.mu.Lock()
	defer s.mu.Unlock()
	if m == isolated {
		s.counters.netsplitsDetected.Inc()
	} else if s.mode == isolated {
		s.counters.netsplitsResolved.Inc()
	}
	s.mode, s.modeSince = m, time.Now()
}

// givenUpFile exists on a node whose cluster was recovered without it. The node must serve no
// client, even if it restarts and reaches no member that could report the recovery.
const givenUpFile = "given.up"

// Stage returns the membership state of this node.
func (s *Store) Stage() stage.Stage { return stage.Stage(s.stage.Load()) }

// advanceStage is the only function that changes the stage of an open store. It reports whether the event had an effect.
func (s *Store) advanceStage(e stage.Event) (hasChanged bool) {
	for {
		from := s.Stage()
		to := from.Next(e)
		if to == from {
			return false
		}
		if s.stage.CompareAndSwap(uint32(from), uint32(to)) {
			s.changes.Wake()
			return true
		}
	}
}

// BeginAdmission keeps this node in its cluster until end is called. It fails unless the node is stage.Settled.
func (s *Store) BeginAdmission() (end func(), err error) {
	if hasBegun := s.advanceStage(stage.BeginAdmission); !hasBegun {
		return nil, ErrJoining
	}
	return func() { s.advanceStage(stage.EndAdmission) }, nil
}

// BeginJoin precedes PrepareJoin. From here on, this node admits no other. A node that was given up can join even if its
// metadata still has other members.
func (s *Store) BeginJoin() error {
	if hasBegun := s.advanceStage(stage.BeginJoin); !hasBegun {
		return ErrJoining
	}
	if !s.Stage().IsGivenUp() && len(s.Members()) > 1 { // only now can no admission change the answer
		s.EndJoin()
		return ErrOtherMembers
	}
	return nil
}

// EndJoin ends a join. It has no effect while the join still has to be undone or merged.
func (s *Store) EndJoin() { s.advanceStage(stage.EndJoin) }

// GiveUp records on disk that the cluster was recovered without this node, whose metadata stays in a former generation.
func (s *Store) GiveUp() error {
	if s.Stage().IsGivenUp() {
		return nil
	}
	if err := atomicfile.Replace(s.cfg.Disk.FS(), s.path(givenUpFile), nil); err != nil {
		return fmt.Errorf("could not record that a forced recovery removed this node from the cluster: %w", err)
	}
	s.advanceStage(stage.GiveUp)
	return nil
}
