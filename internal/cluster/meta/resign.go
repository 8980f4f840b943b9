package meta

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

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
