package membership

import (
	"context"
	"errors"
	"fmt"
	"net"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
)

// CheckJoin makes the checks of Join without joining. It returns the names of the members of the other cluster.
func (j *Joiner) CheckJoin(ctx context.Context, discovery string) (members []string, err error) {
	if err := j.status.beginChange(); err != nil {
		return nil, err
	}
	defer j.status.endChange()
	if j.status.State() == Seeking { // checkJoin might then remove a former member with this node's name
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_OPERATION_RUNNING, j.node.Name+" is still looking for its cluster through cluster.seeds")
	}
	ctx, cancel := context.WithTimeout(ctx, j.cfg.JoinTimeout)
	defer cancel()
	name, address, err := ParseNode(discovery)
	if err != nil {
		return nil, err
	}
	if err := j.cfg.checkSessionsRead(); err != nil {
		return nil, err
	}
	conn, remote, err := j.discover(ctx, name, address)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	other, err := j.checkJoin(ctx, conn, remote)
	for _, m := range other.GetMembers() {
		members = append(members, m.GetName())
	}
	return members, err
}

// checkSessionsRead refuses a join while sessions on this node's disk are missing from the metadata. The cluster would
// acknowledge messages without storing them for those sessions.
func (c *Config) checkSessionsRead() error {
	if !c.Registry.HasUnreadSessions() {
		return nil
	}
	return apierror.New(pb.ErrorReason_ERROR_REASON_OPERATION_RUNNING,
		"node "+c.Node.Name+" has not yet been able to read all sessions from its disk; check the log of that node, then repeat the command")
}

// discover connects to the discovery node and returns its identity.
func (j *Joiner) discover(ctx context.Context, name, address string) (conn *grpc.ClientConn, remote peer.Identity, err error) {
	err = peer.ErrSelf
	if address != j.node.Address && name != j.node.Name {
		conn, remote, err = j.node.Port.DialAddress(ctx, address)
	}
	op, isNetwork := errors.AsType[*net.OpError](err)
	switch {
	case err == nil:
		return conn, remote, nil
	case name == j.node.Name && address == j.node.Address: // a script runs the same join on every node
		err = apierror.New(pb.ErrorReason_ERROR_REASON_SELF_JOIN, name+" is this node itself").MarkGoalReached()
	case errors.Is(err, peer.ErrSelf):
		err = apierror.New(pb.ErrorReason_ERROR_REASON_SELF_JOIN, fmt.Sprintf("%s is this node itself (%s, cluster port %s); specify another node, for example discovery-node=VerneMQ@192.168.100.124", name, j.node.Name, j.node.Address))
	case errors.Is(err, peer.ErrDuplicate):
		err = apierror.New(pb.ErrorReason_ERROR_REASON_SELF_JOIN, fmt.Sprintf("%s: %v", name, err))
	case errors.Is(err, peer.ErrCookie), errors.Is(err, peer.ErrVersion), errors.Is(err, peer.ErrCertificate):
		err = fmt.Errorf("%s: %w", name, err)
	case isNetwork: // err has the address twice
		err = apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE, fmt.Sprintf("%s cannot be reached at %s: %v", name, address, op.Err))
	default:
		err = apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE, fmt.Sprintf("%s cannot be reached: %v", name, err))
	}
	return nil, remote, err
}

// hasMoved reports whether a node is a member whose address in the metadata is outdated.
func (j *Joiner) hasMoved(remote peer.Identity) bool {
	own := j.node.Port.Identity()
	m, ok := j.node.Meta.Member(remote.Node)
	return ok && m.Address != remote.Address && remote.Cluster == own.Cluster && remote.Generation == own.Generation
}

// checkJoin makes all checks of a join, on both sides, before anything is changed.
func (j *Joiner) checkJoin(ctx context.Context, conn *grpc.ClientConn, remote peer.Identity) (*clusterpb.DescribeResponse, error) {
	client := clusterpb.NewClusterServiceClient(conn)
	other, err := describeCluster(ctx, client, remote)
	if err != nil {
		return nil, err
	}
	members := j.node.Meta.Members()
	if err := j.separation.checkGeneration(ctx, client, remote, other); err != nil {
		return nil, err
	}
	if len(members) > 1 && j.status.State() != GivenUp {
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_HAS_MEMBERS, fmt.Sprintf("node %s is already in a cluster with other members (%s); "+
			"only a standalone node can run `cluster join`, so leave the current cluster first: mqadmin cluster leave node=%s -k",
			j.node.Name, memberNames(members, j.node.Self), j.node.Name))
	}
	j.newDisk.noteClaim(other)
	err = j.checkMembers(ctx, other)
	if j.status.IsSeeking() && apierror.ReasonOf(err) == pb.ErrorReason_ERROR_REASON_NAME_TAKEN {
		// An unreachable member with the name of this node is this node before it lost its disk.
		if _, err := client.Forget(ctx, &clusterpb.ForgetRequest{}); err != nil {
			return nil, local.FromStatus(remote.Name, err)
		}
		return j.checkJoin(ctx, conn, remote)
	}
	if err != nil {
		return nil, err
	}
	// The members may have waited for a leader, which a forced recovery has provided. The cluster refuses a node of the former generation.
	now, err := describeCluster(ctx, client, remote)
	if err == nil && now.GetGenerationId() != other.GetGenerationId() {
		return j.checkJoin(ctx, conn, remote)
	}
	return other, err
}

func describeCluster(ctx context.Context, client clusterpb.ClusterServiceClient, remote peer.Identity) (*clusterpb.DescribeResponse, error) {
	other, err := client.Describe(ctx, &clusterpb.DescribeRequest{})
	if err != nil {
		return nil, fmt.Errorf("could not request cluster information from %s: %w", remote.Name, local.FromStatus(remote.Name, err))
	}
	return other, nil
}

// checkMembers checks that this node and each running member can connect to each other at their
// announced addresses, and that no member refuses this node.
func (j *Joiner) checkMembers(ctx context.Context, other *clusterpb.DescribeResponse) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, m := range other.GetMembers() {
		if !m.GetRunning() && m.GetId() != other.GetSelf().GetId() {
			continue
		}
		g.Go(func() error {
			conn, err := dialMember(ctx, j.node, m)
			if err != nil {
				return err
			}
			defer conn.Close()
			_, err = clusterpb.NewClusterServiceClient(conn).Admit(ctx, &clusterpb.AdmitRequest{Member: describeSelf(j.node), ValidateOnly: true})
			return local.FromStatus(m.GetName(), err)
		})
	}
	return g.Wait()
}
