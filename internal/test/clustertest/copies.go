package clustertest

import (
	"context"
	"fmt"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// CopyState is the state of the second copy of a node's messages.
type CopyState = pb.CopyState

// The states that tests wait for.
const (
	CopyNone    = pb.CopyState_COPY_STATE_UNSPECIFIED
	CopyCurrent = pb.CopyState_COPY_STATE_CURRENT
)

// Copy describes the second copy of a node's messages.
type Copy struct {
	Holder string
	State  CopyState
}

// showTimeout limits the wait for a node that hangs.
const showTimeout = time.Minute

// Copies returns the copy of each member by node name, as this node sees them. It calls the API directly, because starting
// mqadmin would disturb the tests that measure latency while they wait for a copy.
func (n *Node) Copies(ctx context.Context) (map[string]Copy, error) {
	conn, err := n.DialAdmin()
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, showTimeout)
	defer cancel()
	cluster, err := pb.NewClusterServiceClient(conn).ShowCluster(ctx, &pb.ShowClusterRequest{})
	if err != nil {
		return nil, fmt.Errorf("reading the members from %s: %w", n.Name, err)
	}
	copies := map[string]Copy{}
	for _, m := range cluster.GetMembers() {
		copies[m.GetNode()] = Copy{m.GetCopyHolder(), m.GetCopyState()}
	}
	return copies, nil
}

// CheckCopies returns nil when each of the nodes sees the copies of all of them in the given state.
func CheckCopies(ctx context.Context, want CopyState, nodes ...*Node) error {
	for _, n := range nodes {
		copies, err := n.Copies(ctx)
		if err != nil {
			return err
		}
		for _, owner := range nodes {
			if got := copies[owner.Name].State; got != want {
				return fmt.Errorf("%s sees the copy of %s as %v, want %v", n.Name, owner.Name, got, want)
			}
		}
	}
	return nil
}
