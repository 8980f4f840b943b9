package membership

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// dialBackTimeout limits a connection that checks whether a node can be reached.
const dialBackTimeout = 5 * time.Second

// dialMember connects to a node at the address that it announces.
func dialMember(ctx context.Context, n *local.Node, m *clusterpb.Member) (*grpc.ClientConn, error) {
	ctx, cancel := context.WithTimeout(ctx, n.Port.StretchLimit(dialBackTimeout))
	defer cancel()
	conn, remote, err := n.Port.DialAddress(ctx, m.GetAddress())
	switch {
	case err == nil && remote.Node == message.NodeID(m.GetId()):
		return conn, nil
	case err == nil:
		conn.Close()
		err = fmt.Errorf("a different node, %s, answers at that address", remote.Name)
	case errors.Is(err, peer.ErrSelf):
		err = errors.New("the announced address points to this node itself instead of the other node")
	}
	return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE, fmt.Sprintf("node %s announces the address %s, but node %s "+
		"cannot reach it there (%s); on node %s, set listener.vmq.clustering to an address that all nodes can reach (behind NAT or in "+
		"a container, set cluster.announced_address instead), then restart that node and join again",
		m.GetName(), m.GetAddress(), n.Name, dialCause(err), m.GetName()))
}

// dialCause returns the error of the operating system from a failed connection, without the
// address, which the sentence already has.
func dialCause(err error) error {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Err
	}
	return err
}

// describeSelf describes this node to others.
func describeSelf(n *local.Node) *clusterpb.Member {
	return &clusterpb.Member{Id: uint64(n.Self), Name: n.Name, Address: n.Address, Version: n.Version, Level: state.Level, Witness: n.IsWitness()}
}

// describeMembers describes all members to another node.
func describeMembers(n *local.Node) (list []*clusterpb.Member) {
	for _, m := range n.Meta.Members() {
		list = append(list, &clusterpb.Member{
			Id: uint64(m.ID), Name: m.Name, Address: m.Address, Version: m.Version, Running: n.IsRunning(m.ID), Newcomer: m.Joining,
			Witness: m.Witness,
		})
	}
	return list
}

func peerMembers(list []*clusterpb.Member) []peer.Member {
	out := make([]peer.Member, len(list))
	for i, m := range list {
		out[i] = peer.Member{ID: message.NodeID(m.GetId()), Name: m.GetName(), Address: m.GetAddress()}
	}
	return out
}

// describeOwnCluster describes this node and its cluster.
func describeOwnCluster(n *local.Node, own *Status) *clusterpb.DescribeResponse {
	before := n.Meta.Stage() // a join may begin or end while the other fields are read
	id, gen := n.Meta.View().Cluster()
	resp := &clusterpb.DescribeResponse{
		Cluster: uint64(id), Generation: gen.Number, GenerationId: gen.Random, Members: describeMembers(n),
		Self: describeSelf(n), Quorum: n.Meta.Status().Quorum, Seeking: own.IsSeeking(), GivenUp: before.IsGivenUp(),
		Level: n.Meta.View().Level(), Removing: own.isRemoving.Load(),
	}
	resp.Joining = before.IsJoining() || n.Meta.Stage().IsJoining()
	return resp
}
