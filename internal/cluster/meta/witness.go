package meta

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// DataNodes returns the members that can have clients and messages, ordered by id.
func (s *Store) DataNodes() []*state.Member {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.activeState().DataNodes()
}

// HasWitness reports whether a witness has joined. No node serves without a majority then.
func (s *Store) HasWitness() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.activeState().HasWitness()
}

// IsWitness reports whether a node, which may be this one, is a witness.
func (s *Store) IsWitness(id message.NodeID) bool {
	if id == s.self() {
		return s.cfg.IsWitness
	}
	m, ok := s.Member(id)
	return ok && m.Witness
}

// OmitWitnesses returns a copy of nodes without the witnesses.
func (s *Store) OmitWitnesses(nodes []message.NodeID) []message.NodeID {
	return slices.DeleteFunc(slices.Clone(nodes), s.IsWitness)
}

func (s *Store) listWitnesses() (ids []message.NodeID) {
	for _, m := range s.Members() {
		if m.Witness {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// CheckRole fails if other members know this node in another role. They would give sessions and replicas to a witness, or
// acknowledge subscriptions without waiting for a node that has clients.
func (s *Store) CheckRole() error {
	own, ok := s.Member(s.self())
	if !ok || own.Witness == s.cfg.IsWitness || len(s.Members()) == 1 {
		return nil
	}
	role := "data"
	if own.Witness {
		role = "witness"
	}
	return fmt.Errorf("this node joined its cluster with cluster.role = %s, and a member cannot change its role. Start it with that value, and run "+
		"\"mqadmin cluster remove node=%s\", which moves any sessions and jobs to the other nodes. Then change the role, and join the node again", role, own.Name)
}

// passLeadership makes a data node the leader in place of this witness, and reports whether this leadership has ended.
//
// A witness must be able to win an election, because it may be the only running voter with a committed entry. But it must not stay
// the leader: clients would wait for it, and two data nodes without a link would both have a majority. Its first entry is committed
// only when another voter has the whole log, so it usually finds a successor before it has accepted any command.
func (s *Store) passLeadership(ctx context.Context, n *raftNode) (hasEnded bool) {
	next := n.listDataSuccessors()
	if len(next) == 0 || s.monotonic() < s.nextPassAt.Load() {
		return false
	}
	// An attempt can block the log for one timeout, so commands get at least as long before the next one.
	s.nextPassAt.Store(s.monotonic() + int64(2*s.cfg.LeaderTimeout))
	err := n.transferTo(ctx, next[0])
	if err != nil && ctx.Err() == nil {
		s.log.Warn("this witness could not pass the leadership to a data node; retrying", "error", err)
		n.raft.Barrier(barrierLimit) // the node is a successor again when it has accepted an entry
	}
	return err == nil || ctx.Err() != nil
}

// listDataSuccessors is listSuccessors without the witnesses.
func (n *raftNode) listDataSuccessors() []follower {
	return slices.DeleteFunc(n.listSuccessors(), func(f follower) bool {
		id, err := message.ParseNodeID(string(f.id))
		return err != nil || n.store.IsWitness(id)
	})
}

// standInsteadOfWitness refuses the pre-vote of a witness that would vote for this node, and reports whether it has done so.
//
// Raft refuses a pre-vote while the voter still has a leader, so the voter that gives its leader up last wins. That is the witness, which
// would then need a second election to pass the leadership on.
func (n *raftNode) standInsteadOfWitness(rpc raft.RPC) (hasRefused bool) {
	req, ok := rpc.Command.(*raft.RequestPreVoteRequest)
	if !ok {
		return false
	}
	asker, err := message.ParseNodeID(string(req.ID))
	if err != nil || !n.canWinVoteOf(asker, req) {
		return false
	}
	rpc.Respond(&raft.RequestPreVoteResponse{RPCHeader: n.trans.newHeader(n.id), Term: n.raft.CurrentTerm()}, nil)
	n.trans.witnessStood.Wake()
	return true
}

// RequestPreVote implements raft.WithPreVote. It asks a witness that has refused once more when standInsteadOfWitness shows that
// it has given its leader up. Raft would only do so after an election timeout.
func (t *transport) RequestPreVote(id raft.ServerID, at raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	stood, n := t.witnessStood.Next(), t.raftNode.Load()
	if n != nil && !n.store.cfg.IsWitness && n.ballot.letsOthersStand(n.store.cfg.LeaderTimeout) {
		resp.Term = req.Term // a refusal
		return nil
	}
	if err := t.preVoter.RequestPreVote(id, at, req, resp); err != nil || resp.Granted || resp.Term > req.Term {
		return err
	}
	voter, _ := message.ParseNodeID(string(id)) // 0 is no witness
	if n == nil || !n.store.IsWitness(voter) {
		return nil
	}
	select {
	case <-stood:
		return t.preVoter.RequestPreVote(id, at, req, resp)
	case <-time.After(2 * n.store.cfg.LeaderTimeout): // Raft has asked again by then
	case <-t.stopping:
	}
	return nil
}

// canWinVoteOf reports whether this node and a witness that asks for a pre-vote are a majority without a leader, and this node has
// all entries of the witness.
func (n *raftNode) canWinVoteOf(asker message.NodeID, req *raft.RequestPreVoteRequest) bool {
	s := n.store
	if s.cfg.IsWitness || n.raft.State() != raft.Candidate || len(n.voters()) > 3 || n.log.Err() != nil {
		return false
	}
	if !s.IsWitness(asker) || s.links.get(asker) != connected {
		return false
	}
	var entry raft.Log
	return n.log.GetLog(req.LastLogIndex, &entry) == nil && entry.Term == req.LastLogTerm
}
