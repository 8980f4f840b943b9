package cluster

import (
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

// IsCordoned reports whether a leave, or a recovery without this node, has suspended its listeners.
func (c *Cluster) IsCordoned() bool { return c.cordoned.Load() }

// Show returns the state of the cluster from the perspective of this node, without the figures that
// only the members have.
func (c *Cluster) Show() *pb.ShowClusterResponse {
	st, diverged := c.cfg.Meta.Status(), c.cfg.Port.OtherGeneration()
	out := &pb.ShowClusterResponse{
		Node: c.cfg.Name, HasQuorum: st.Quorum, ClusterId: st.Cluster.String(), Generation: st.Generation.Number, Parted: c.separatedNodes(),
	}
	for _, m := range sortMembers(c.cfg.Meta.Members()) {
		link, role := c.linkTo(m.ID), pb.MemberRole_MEMBER_ROLE_NON_VOTER
		name, address := m.Name, m.Address
		if m.ID == c.cfg.Self { // without a quorum the metadata may have a former name and address
			link, name, address = linkState{up: true, since: c.node.Started}, c.cfg.Name, c.cfg.Address
		} else if known, ok := c.cfg.Port.Address(m.ID); ok {
			address = known
		}
		switch {
		case m.ID == st.Leader:
			out.Leader, role = name, pb.MemberRole_MEMBER_ROLE_LEADER
		case slices.Contains(st.Voters, m.ID):
			role = pb.MemberRole_MEMBER_ROLE_VOTER
		}
		isDiverged := slices.Contains(diverged, m.ID)
		out.Members = append(out.Members, &pb.Member{
			Node: name, Running: link.up || isDiverged && c.separated.isAnswering(m.ID),
			Role: role, Version: m.Version, Address: address, NodeId: m.ID.String(),
			Since: timestamp(link.since), Diverged: isDiverged,
		})
		described := out.GetMembers()[len(out.GetMembers())-1]
		c.describeCopy(m.ID, described)
		if !described.GetRunning() {
			described.LinkProblem = c.explainLink(m)
		}
	}
	return out
}

// sortMembers returns the members ordered by name.
func sortMembers(members []*state.Member) []*state.Member {
	return slices.SortedFunc(slices.Values(members), func(a, b *state.Member) int { return strings.Compare(a.Name, b.Name) })
}

// timestamp returns nil if the time is not known.
func timestamp(t time.Time) *timestamppb.Timestamp {
	if t.IsZero() {
		return nil
	}
	return timestamppb.New(t)
}
