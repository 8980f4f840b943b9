package membership

import (
	"fmt"
	"net"
	"slices"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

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
