package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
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

// ErrNoLeader is the refusal of a change of the membership.
var ErrNoLeader = apierror.New(pb.ErrorReason_ERROR_REASON_NO_QUORUM,
	"the cluster has no leader with a majority, so its membership cannot change now; bring a majority of the members up first")

// statusCodes has the gRPC code of each reason that has one. It also gives a reason to a status without google.rpc.ErrorInfo, such as
// the answer of the previous release to a call that it lacks.
var statusCodes = map[pb.ErrorReason]codes.Code{
	pb.ErrorReason_ERROR_REASON_NAME_TAKEN:        codes.AlreadyExists,
	pb.ErrorReason_ERROR_REASON_VERSION_MISMATCH:  codes.Unimplemented,
	pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE:  codes.FailedPrecondition,
	pb.ErrorReason_ERROR_REASON_NO_QUORUM:         codes.Unavailable,
	pb.ErrorReason_ERROR_REASON_SESSIONS_ONLINE:   codes.Aborted,
	pb.ErrorReason_ERROR_REASON_LAST_NODE:         codes.OutOfRange,
	pb.ErrorReason_ERROR_REASON_OPERATION_RUNNING: codes.ResourceExhausted,
}

// ToStatus converts an error for the calling node.
func ToStatus(err error) error {
	if errors.Is(err, meta.ErrNoQuorum) {
		err = ErrNoLeader
	}
	if e, ok := errors.AsType[*apierror.Error](err); ok {
		return e.ToStatus(cmp.Or(statusCodes[e.Reason], codes.Unknown), err.Error())
	}
	return err
}

// FromStatus converts the error of a call to the node with the given name.
func FromStatus(node string, err error) error {
	st := status.Convert(err)
	if e := apierror.FromStatus(st); e != nil {
		return e
	}
	if st.Code() == codes.Unavailable { // from gRPC, not from the node
		return apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE, fmt.Sprintf("%s does not answer: %s", node, st.Message()))
	}
	for reason, code := range statusCodes {
		if st.Code() == code {
			return apierror.New(reason, st.Message())
		}
	}
	return err
}
