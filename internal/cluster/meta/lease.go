package meta

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// onReport records the report of a member, and decides whether to grant or extend its lease. A member that has lost its lease gets it
// back only when it has applied the visible index, because it would otherwise serve clients without changes that were already
// acknowledged.
func (l *leadership) onReport(id message.NodeID, r *metapb.FromMember) (isLeaseGranted bool) {
	visible, applied := l.store.indexes.visible.load(), l.store.indexes.applied.load()
	now := time.Now()
	granting := now.Sub(l.raftNode.lastMajorityContact(now)) < grantWithin
	l.mu.Lock()
	pr := l.progress[id]
	if pr == nil {
		l.mu.Unlock()
		return false
	}
	if !pr.reported || r.GetApplied() != pr.applied || r.GetApplied() >= applied {
		pr.advancedAt = now
	}
	pr.applied = r.GetApplied()
	pr.lateCommands = r.GetOverlay()
	pr.requested = r.GetSent() != 0
	pr.reportedAt = now
	pr.retainedStored = r.GetSettled()
	pr.released = r.GetReleased()
	hasValidLease := pr.reported && pr.validUntil.After(now)
	mayHold := pr.applied >= visible || hasValidLease || pr.isWitness
	holds := pr.requested && mayHold
	pr.reported = true
	isFollowing := holds && now.Sub(pr.advancedAt) < stuckAfter
	if isFollowing {
		pr.followedAt = now
	}
	switch {
	case !holds:
		pr.validUntil = now
	case granting && isFollowing:
		pr.validUntil = now.Add(memberLease)
	default: // the present lease is not extended
		holds = false
	}
	l.mu.Unlock()
	l.raiseVisible()
	return holds
}

// raiseVisible raises the visible index to the lowest index that a data node with a lease has applied.
func (l *leadership) raiseVisible() {
	lowest := l.store.indexes.applied.load()
	if lowest <= l.store.indexes.visible.load() {
		return
	}
	retainedStored := l.store.isRetainedStored() // must be read after applied
	now := time.Now()
	l.mu.Lock()
	for _, pr := range l.progress {
		if pr.validUntil.After(now) && !pr.isWitness {
			lowest, retainedStored = min(lowest, pr.applied), retainedStored && pr.retainedStored
		}
	}
	l.mu.Unlock()
	if retainedStored {
		l.store.indexes.retained.raise(lowest)
	}
	l.store.indexes.visible.raise(lowest)
}

// WaitVisible returns when every data node with a lease has applied index and this node has a lease
// itself; an isolated node must not answer with old data. A dead member delays it until its lease
// ends, by one second at most. Without a quorum it returns at once.
func (s *Store) WaitVisible(ctx context.Context, index uint64) error {
	for {
		if l := s.leading.Load(); l != nil {
			l.raiseVisible()
		}
		v, changed := s.indexes.visible.get()
		isVisible := v >= index && (s.HasLease() || s.lease.resigned.Load())
		if isVisible || s.IsIsolated() {
			return nil
		}
		select {
		case <-changed:
		case <-time.After(reportEvery): // quorum may be lost meanwhile
		case <-ctx.Done():
			return ctx.Err()
		case <-s.ctx.Done():
			return ErrClosed
		}
	}
}

// HasCommittedRetainedAt reports whether all retained messages are in the metadata that any member with a lease
// had matched before it applied index. A client that subscribed with the command at index then
// misses none of them. False means that this is not known.
func (s *Store) HasCommittedRetainedAt(index uint64) bool { return s.indexes.retained.load() >= index }

// isRetainedStored reports whether all retained messages that this node has routed are in the
// metadata.
func (s *Store) isRetainedStored() bool {
	return s.cfg.HasCommittedRetained != nil && s.cfg.HasCommittedRetained()
}

// A new leader must not call a change visible while an unreachable member may still hold a lease
// from the former leader. The latest end of such a lease follows from the last contact of a
// majority with the former leader. So the wait runs during the election, and not after it.

// grantWithin is how long after its last contact with a majority a leader gives out leases.
const grantWithin = 500 * time.Millisecond

// formerLease is how long after the last contact of a leader with a majority a member, the leader
// included, may hold a lease from it.
const formerLease = memberLease + grantWithin

// noteTerm records the last contact with the former leader when the term has changed. It belongs to the
// run loop, which measures the silence of the leader afterwards.
func (s *Store) noteTerm(term uint64) {
	if at := s.election.silence.contactAt; term != s.election.term && !at.IsZero() {
		s.formerContactAt.Store(int64(at.Sub(s.started)) + 1)
	}
	s.election.term = term
}

// formerLeaderSilence returns the time since the last contact with the leader before the present
// one, 0 if that is unknown.
func (s *Store) formerLeaderSilence() int64 {
	at := s.formerContactAt.Load()
	if at == 0 {
		return 0
	}
	return max(s.monotonic()-at, 1)
}

// noteFormerContact records when a member last had contact with the former leader. Once a majority
// has reported that, it shortens the leases of silent members.
func (l *leadership) noteFormerContact(id message.NodeID, silence int64) {
	if silence <= 0 {
		return
	}
	voters := l.raftNode.voters()
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, ok := l.formerContacts[id]; ok {
		return // a later report may include contact with this leader
	}
	l.formerContacts[id] = time.Now().Add(-time.Duration(silence))
	var contacts []time.Time
	for _, v := range voters {
		if at, ok := l.formerContacts[v]; ok {
			contacts = append(contacts, at)
		}
	}
	if len(contacts) <= len(voters)/2 {
		return
	}
	end := slices.MaxFunc(contacts, time.Time.Compare).Add(formerLease)
	for _, pr := range l.progress {
		if pr.inherited && !pr.reported && end.Before(pr.validUntil) {
			pr.validUntil = end
		}
	}
}

// ownLease is the lease of this node. While it lasts, the changes of other members become visible only when this node has applied
// them.
type ownLease struct {
	until    atomic.Int64 // end of the lease, on the clock of monotonic; 0 without a leader
	resigned atomic.Bool  // Resign was called
	returned watermark    // 1 once a leader has confirmed that it has the lease back
}

// Resign transfers the leadership and returns the lease, so that changes of other members need not
// wait for a node that is about to stop. Call it when this node serves no client any more; HasLease
// is false from then on. It returns at once if there is no leader to inform, and otherwise waits no
// longer than the lease would have lasted.
func (s *Store) Resign(ctx context.Context) error {
	s.lease.resigned.Store(true)
	s.indexes.urgent.wake() // the next report returns the lease
	if n := s.currentRaftNode(); n == nil || n.isSoleVoter() || !s.readStatus().Quorum {
		return nil
	}
	if l := s.leading.Load(); l != nil {
		if len(l.raftNode.listSuccessors()) == 0 {
			return nil
		}
	}
	if err := s.TransferLeadership(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, memberLease)
	defer cancel()
	if err := s.lease.returned.wait(ctx, s.ctx.Done(), 1); err != nil {
		return fmt.Errorf("could not tell the leader that this node is stopping, so the other nodes must wait for a timeout before they continue: %w", err)
	}
	return nil
}

// TransferLeadership makes a successor the leader, if possible a data node. It does nothing if this node does not lead, or
// if it has no successor.
func (s *Store) TransferLeadership(ctx context.Context) error {
	l := s.leading.Load()
	if l == nil {
		return nil
	}
	next := l.raftNode.listSuccessors()
	if len(next) == 0 {
		return nil
	}
	if dataNodes := l.raftNode.listDataSuccessors(); len(dataNodes) > 0 {
		next = dataNodes
	}
	return l.raftNode.transferTo(ctx, next[0])
}

// transferTo makes a successor the leader. Raft refuses all commands meanwhile.
func (n *raftNode) transferTo(ctx context.Context, next follower) error {
	if err := n.awaitFutureWithin(ctx, n.raft.LeadershipTransferToServer(next.id, next.address)); err != nil {
		n.dropSuccessor(next.id)
		return fmt.Errorf("could not hand leadership over to node %s: %w", next.id, err)
	}
	return nil
}

// listSuccessors returns the voters that answer this node and have accepted entries from it in the present
// term, those with the longest log first.
func (n *raftNode) listSuccessors() (list []follower) {
	term, servers := n.raft.CurrentTerm(), n.servers()
	n.trans.mu.Lock()
	defer n.trans.mu.Unlock()
	for _, sv := range servers {
		f, link := n.trans.follower(sv.ID), n.store.links.get(sv.node)
		if sv.Suffrage == raft.Voter && link == connected && !f.unreachable && !f.hasFailedTransfer && f.lastAccepted.Term == term {
			list = append(list, *f)
		}
	}
	slices.SortFunc(list, func(a, b follower) int { return cmp.Compare(b.lastAccepted.PrevLogEntry, a.lastAccepted.PrevLogEntry) })
	return list
}

// dropSuccessor keeps a voter off the list of successors until it accepts entries again. Raft blocks forever in a second
// transfer to a member that has not reacted to the first, and then refuses all changes whenever this node leads.
func (n *raftNode) dropSuccessor(id raft.ServerID) {
	n.trans.mu.Lock()
	defer n.trans.mu.Unlock()
	n.trans.follower(id).hasFailedTransfer = true
}

// yieldLeadership asks another voter to stand for election when this node leads, or led last, and
// cannot write its log. Raft steps down without informing the other members, which would wait until
// they miss its heartbeats. Only the voter with the longest log is asked, once per term, because
// two candidates would disturb each other. It belongs to the run loop.
func (s *Store) yieldLeadership() {
	n := s.raftNode
	cause := n.log.Err()
	if cause == nil {
		return
	}
	term := n.raft.CurrentTerm()
	if term == s.election.yieldedTerm {
		return
	}
	next := n.listSuccessors()
	if len(next) == 0 {
		return
	}
	s.election.yieldedTerm = term
	s.wg.Go(func() {
		for _, m := range next {
			err := n.trans.TimeoutNow(m.id, m.address, &raft.TimeoutNowRequest{RPCHeader: m.lastAccepted.RPCHeader}, new(raft.TimeoutNowResponse))
			if err == nil {
				s.log.Warn("this node cannot write its Raft log; asking another member to become leader", "member", string(m.id), "error", cause)
				return
			}
			s.log.Info("could not ask another member to become the leader", "member", string(m.id), "error", err)
		}
	})
}
