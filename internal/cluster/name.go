package cluster

import (
	"fmt"
	"net"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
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
		return "", "", apierror.New(pb.ErrorReason_ERROR_REASON_BAD_NODE_NAME, fmt.Sprintf("%q is not a valid node name; use name@host, such as VerneMQ@192.168.100.124, or name@host:port", s))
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
	return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNKNOWN, fmt.Sprintf("%d members are named %s: %s; select one by its id, for example node=%s", len(named), text, strings.Join(list, ", "), named[0].ID))
}
