package membership

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Directory describes the members to operators.
type Directory struct {
	cfg        *Config
	node       *local.Node
	links      *Links
	separation *separation
}

// Show returns the state of the cluster from the perspective of this node, without the figures that
// only the members have.
func (d *Directory) Show() *pb.ShowClusterResponse {
	st, diverged := d.node.Meta.Status(), d.node.Port.OtherGeneration()
	out := &pb.ShowClusterResponse{
		Node: d.node.Name, HasQuorum: st.Quorum, ClusterId: st.Cluster.String(), Generation: st.Generation.Number,
		Parted: d.separation.describeNodes(), FinalizePending: d.node.Meta.IsFinalizePending(),
	}
	if holder, ok := d.node.Meta.StopHolder(); ok {
		out.StopReservedBy = new(holder.Name)
	}
	for _, m := range sortMembers(d.node.Meta.Members()) {
		shown := d.showMember(m, slices.Contains(diverged, m.ID))
		switch {
		case m.ID == st.Leader:
			shown.Role = pb.MemberRole_MEMBER_ROLE_LEADER
			out.Leader = shown.GetNode()
		case slices.Contains(st.Voters, m.ID):
			shown.Role = pb.MemberRole_MEMBER_ROLE_VOTER
		default:
			shown.Role = pb.MemberRole_MEMBER_ROLE_NON_VOTER
		}
		out.Members = append(out.Members, shown)
	}
	return out
}

// showMember describes a member without its role. A member that has diverged is of another generation.
func (d *Directory) showMember(m *state.Member, hasDiverged bool) *pb.Member {
	shown := &pb.Member{Node: m.Name, NodeId: m.ID.String(), Address: m.Address, Version: m.Version, Diverged: hasDiverged, Witness: m.Witness, Zone: m.Zone}
	link := d.links.StateOf(m.ID)
	if m.ID == d.node.Self { // without a quorum the metadata may have a former name and address
		shown.Node, shown.Address = d.node.Name, d.node.Address
		link = LinkState{IsUp: true, Since: d.node.Started}
	} else if known, ok := d.node.Port.Address(m.ID); ok {
		shown.Address = known
	}
	shown.Since = timestamp(link.Since)
	shown.Running = link.IsUp || hasDiverged && d.separation.nodes.isAnswering(m.ID, d.node.Port)
	d.cfg.Failover.DescribeCopy(m.ID, shown)
	if !shown.GetRunning() {
		shown.LinkProblem = d.links.explainLink(m)
	}
	return shown
}

// ListIndirect returns the names of the members in peer.Port.ListIndirect.
func (d *Directory) ListIndirect() (names []string) {
	for _, id := range d.node.Port.ListIndirect() {
		names = append(names, d.node.NameOf(id))
	}
	slices.Sort(names)
	return names
}

// DescribeMember returns the id of a member, and the number of durable sessions that may have messages on it.
// The id is empty if the node has left the cluster. A node that was never a member is an error.
func (d *Directory) DescribeMember(node string) (id string, durable int, err error) {
	members := d.node.Meta.Members()
	m, err := findMember(members, node)
	if err == nil {
		return m.ID.String(), d.node.CountDurableOn(m.ID), nil
	}
	bare, _, _ := ParseNode(node)
	if slices.ContainsFunc(members, func(m *state.Member) bool { return m.Name == node || m.Name == bare }) {
		return "", 0, err // the name is ambiguous
	}
	view := d.node.Meta.View()
	nodeID, _ := message.ParseNodeID(node)
	_, hasOrigin := view.Origin(nodeID)
	isFormerID := hasOrigin && nodeID != 0
	if isFormerID || view.HasRemovedMember(node) || view.HasRemovedMember(bare) {
		return "", 0, nil
	}
	return "", 0, err
}

// timestamp returns nil if the time is not known.
func timestamp(t time.Time) *timestamppb.Timestamp {
	if t.IsZero() {
		return nil
	}
	return timestamppb.New(t)
}
