package meta

import (
	"context"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// probeLimit is how long one member may take to answer.
const probeLimit = 800 * time.Millisecond

// probeMembers asks the other members whether they have a leader and whether this node is still a
// member. Raft does not inform a removed node, and a leader cannot reach a node whose address has
// changed.
func (s *Store) probeMembers() {
	if !s.loop.probing.CompareAndSwap(false, true) {
		return
	}
	members, hello := s.Members(), s.newHello()
	s.wg.Go(func() {
		defer s.loop.probing.Store(false)
		for _, m := range members {
			if m.ID != s.self() && s.ctx.Err() == nil {
				s.probeMember(m.ID, hello)
			}
		}
	})
}

// probeMember asks one member.
func (s *Store) probeMember(id message.NodeID, hello *metapb.Hello) {
	ctx, cancel := context.WithTimeout(s.ctx, probeLimit)
	defer cancel()
	conn, err := s.cfg.Dial(ctx, id)
	if err != nil {
		return
	}
	r, err := metapb.NewMetaClient(conn).Control(ctx, &metapb.ControlRequest{Action: &metapb.ControlRequest_Probe{Probe: hello}})
	_, own := s.View().Cluster()
	theirs := message.Generation{Number: r.GetGeneration(), Random: r.GetGenerationId()}
	if err != nil || r.GetCluster() != hello.GetCluster() || theirs != own {
		return
	}
	if message.NodeID(r.GetLeader()) == id { // a restart would not help if only the way to the leader is cut
		s.stall.otherLeaderAt.Store(s.monotonic())
	}
	// An answer that is older than this node's own state proves nothing: the node may have joined
	// since, or a deposed leader may have missed the join.
	if !r.GetMember() && r.GetCommit() >= s.committed().Index() {
		s.reportRemoved()
	}
}

// answerProbe reports to a node without a leader whether it is a member, and corrects its address.
func (l *leadership) answerProbe(ctx context.Context, h *metapb.Hello) (*metapb.ControlResponse, error) {
	id := message.NodeID(h.GetNode())
	st := l.store.committed() // first, so that the answer never appears newer than it is
	_, server := l.raftNode.server(id)
	if m, ok := st.Member(id); ok && server && h.GetAddress() != "" && m.Address != h.GetAddress() {
		n := *m
		n.Address = h.GetAddress()
		return l.addMember(ctx, &n)
	}
	return l.controlResponse(st, server), nil
}
