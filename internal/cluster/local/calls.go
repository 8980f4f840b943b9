package local

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Caller returns the identity of the calling node. There is always one: the cluster port refuses
// connections that have not proven the cookie.
func Caller(ctx context.Context) peer.Identity {
	remote, _ := peer.CallerFrom(ctx)
	return remote
}

// CheckCaller returns the identity of the calling node if it is a member now. It may have been admitted
// after it connected.
func (n *Node) CheckCaller(ctx context.Context) (peer.Identity, error) {
	remote := Caller(ctx)
	if _, ok := n.Meta.Member(remote.Node); !ok {
		return remote, status.Errorf(codes.PermissionDenied, "%s is not a member of this cluster", remote.Name)
	}
	return remote, nil
}

// ClientOf returns the client for calls to another member.
func (n *Node) ClientOf(node message.NodeID) clusterpb.ClusterServiceClient {
	return clusterpb.NewClusterServiceClient(n.ConnTo(node))
}

// Describe asks a member for its state. It fails as soon as that member has no link.
func (n *Node) Describe(ctx context.Context, node message.NodeID) (*clusterpb.DescribeResponse, error) {
	if !n.Port.IsUp(node) {
		return nil, status.Errorf(codes.Unavailable, "node %s has no link to node %s", n.Name, n.NameOf(node))
	}
	ctx, cancel := n.Port.WhileUp(ctx, node)
	defer cancel()
	return n.ClientOf(node).Describe(ctx, &clusterpb.DescribeRequest{})
}

// ConnTo returns a connection for calls to another member.
func (n *Node) ConnTo(node message.NodeID) grpc.ClientConnInterface { return memberConn{n.Port, node} }

// memberConn makes calls on the connection to a member. A call to a node that is no member fails.
type memberConn struct {
	port *peer.Port
	node message.NodeID
}

// Invoke implements grpc.ClientConnInterface.
func (m memberConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	conn, err := m.port.Conn(ctx, m.node)
	if err != nil {
		return err
	}
	return conn.Invoke(ctx, method, args, reply, opts...)
}

// NewStream implements grpc.ClientConnInterface.
func (m memberConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	conn, err := m.port.Conn(ctx, m.node)
	if err != nil {
		return nil, err
	}
	return conn.NewStream(ctx, desc, method, opts...)
}
