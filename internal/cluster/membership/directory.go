package membership

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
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

// DefaultPort is the cluster port for names without a port.
const DefaultPort = "44053"

// ParseNode splits name@host or name@host:port into the name of a node and the host:port of its
// cluster port.
func ParseNode(s string) (name, address string, err error) {
	at := strings.LastIndexByte(s, '@')
	if at <= 0 || at == len(s)-1 {
		return "", "", apierror.New(pb.ErrorReason_ERROR_REASON_BAD_NODE_NAME,
			fmt.Sprintf("%q is not a valid node name; use name@host, such as VerneMQ@192.168.100.124, or name@host:port", s))
	}
	host := s[at+1:]
	if h, port, err := net.SplitHostPort(host); err == nil && h != "" && port != "" {
		return s[:at+1] + h, host, nil
	}
	if strings.Count(host, ":") == 1 {
		return "", "", apierror.New(pb.ErrorReason_ERROR_REASON_BAD_NODE_NAME, fmt.Sprintf("%q: the port is missing or invalid; use name@host or name@host:port", s))
	}
	return s, net.JoinHostPort(strings.Trim(host, "[]"), DefaultPort), nil
}

// findMember returns the member with the given name, name@host:port, or id. The port only counts
// if the member has that address or no other member has the name.
func findMember(members []*state.Member, text string) (*state.Member, error) {
	bare, address, err := ParseNode(text)
	if err != nil {
		bare = text
	}
	id, _ := message.ParseNodeID(text)
	var named []*state.Member
	for _, m := range members {
		switch {
		case m.ID == id, m.Name == bare && m.Name != text && m.Address == address:
			return m, nil
		case m.Name == text, m.Name == bare:
			named = append(named, m)
		}
	}
	switch len(named) {
	case 1:
		return named[0], nil
	case 0:
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNKNOWN, fmt.Sprintf("%s is not a member; the members are %s", text, memberNames(members, 0)))
	}
	var list []string
	for _, m := range named {
		list = append(list, fmt.Sprintf("%s at %s", m.ID, m.Address))
	}
	return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNKNOWN,
		fmt.Sprintf("%d members are named %s: %s; select one by its id, for example node=%s", len(named), text, strings.Join(list, ", "), named[0].ID))
}

// findSameName returns another member with the name of a node, nil without one.
func findSameName(n *local.Node, name string, id message.NodeID) *state.Member {
	for _, m := range n.Meta.Members() {
		if m.Name == name && m.ID != id {
			return m
		}
	}
	return nil
}

// memberNames returns the sorted names of the members except one, for a sentence.
func memberNames(members []*state.Member, but message.NodeID) string {
	var out []string
	for _, m := range sortMembers(members) {
		if m.ID != but {
			out = append(out, m.Name)
		}
	}
	return strings.Join(out, ", ")
}

// sortMembers returns the members ordered by name.
func sortMembers(members []*state.Member) []*state.Member {
	return slices.SortedFunc(slices.Values(members), func(a, b *state.Member) int { return strings.Compare(a.Name, b.Name) })
}

// discoveryName returns the argument with which a join names a node.
func discoveryName(name, address string) string {
	short, _, _ := strings.Cut(name, "@")
	return short + "@" + strings.TrimSuffix(address, ":"+DefaultPort)
}

// serverReference returns the hosts of the other data nodes, for MQTT 5 clients (MQTT 5.0 §4.11).
func serverReference(n *local.Node) string {
	var hosts []string
	for _, m := range n.Meta.DataNodes() {
		if host, _, err := net.SplitHostPort(m.Address); err == nil && m.ID != n.Self {
			hosts = append(hosts, host)
		}
	}
	return strings.Join(hosts, " ")
}
