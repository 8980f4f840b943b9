package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/shellword"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
)

// A node that starts on a new disk knows nothing of its cluster. It learns of it because the members keep dialling its address
// for its previous id, or when it tries to join.

// earlyClaimTime is how long after its start a node stops serving its clients when it learns that it has a new disk. Later, they
// may depend on it more than on the cluster that has appeared.
const earlyClaimTime = time.Minute

// claim is the knowledge that a cluster has a member with this node's name and another disk. It lasts while this node is
// alone, and ends with the process.
type claim struct {
	// address is that of a running member.
	address        string
	refusesClients bool
}

// newDisk is the state of this file.
type newDisk struct {
	claim      atomic.Pointer[claim]
	isChecking atomic.Bool // askForClaim is running
}

// ReplaceCommand returns the command that brings back a node with a new disk.
func ReplaceCommand(node string) string {
	return "mqadmin cluster replace node=" + shellword.Quote(node)
}

func newDiskError(node string) error {
	return apierror.New(pb.ErrorReason_ERROR_REASON_NAME_TAKEN, fmt.Sprintf("the cluster already has a member named %s that is not running, "+
		"and whose data the joining node does not have. If that member has lost its disk, run: %s", node, ReplaceCommand(node)))
}

// HasNewDisk reports whether this node refuses clients, because it has lost the data with which it was a member of a cluster.
func (c *Cluster) HasNewDisk() bool {
	known := c.newDisk.claim.Load()
	return known != nil && known.refusesClients
}

func (c *Cluster) isAlone() bool { return len(c.cfg.Meta.Members()) == 1 && !c.isInJoin.Load() }

// OnMistaken is peer.Config.OnMistaken.
func (c *Cluster) OnMistaken(dialer peer.Identity) {
	isKnown := c.newDisk.claim.Load() != nil
	if isKnown || !c.isAlone() || c.newDisk.isChecking.Swap(true) {
		return
	}
	c.node.Go(func() {
		defer c.newDisk.isChecking.Store(false)
		c.askForClaim(dialer.Address)
		cadence.Sleep(c.ctx, time.Second) // the dialer may expect a node with another name, and never stop
	})
}

// askForClaim asks a node for its members. After an error, that node's next attempt to connect repeats the question.
func (c *Cluster) askForClaim(address string) {
	ctx, cancel := context.WithTimeout(c.ctx, dialBackTimeout)
	defer cancel()
	conn, _, err := c.cfg.Port.DialAddress(ctx, address)
	if err != nil {
		return
	}
	defer conn.Close()
	other, err := clusterpb.NewClusterServiceClient(conn).Describe(ctx, &clusterpb.DescribeRequest{})
	if err == nil {
		c.noteClaim(other)
	}
}

// noteClaim records whether another cluster has this node's name for a member that is down.
func (c *Cluster) noteClaim(other *clusterpb.DescribeResponse) {
	isFormerSelf := func(m *clusterpb.Member) bool {
		return m.GetName() == c.cfg.Name && m.GetId() != uint64(c.cfg.Self) && !m.GetRunning()
	}
	if c.HasNewDisk() || !c.isAlone() || !slices.ContainsFunc(other.GetMembers(), isFormerSelf) {
		return
	}
	found := &claim{address: other.GetSelf().GetAddress()}
	found.refusesClients = time.Since(c.node.Started) < earlyClaimTime || c.cfg.Meta.View().SessionCount() == 0
	c.newDisk.claim.Store(found)
	c.log.Warn("this node is a member of a cluster, but has started without its data; if its disk is lost, run: "+ReplaceCommand(c.cfg.Name),
		"member", other.GetSelf().GetName(), "refuses_clients", found.refusesClients)
	if found.refusesClients {
		c.node.Go(func() { _ = c.cfg.Sessions.CloseAll(c.ctx, useAnotherServer, "") }) // fails only when this node stops
	}
}

// Rejoin joins the cluster of the caller, which has removed this node's previous id.
func (s replacementService) Rejoin(ctx context.Context, req *clusterpb.RejoinRequest) (*clusterpb.RejoinResponse, error) {
	c, member := s.c, local.Caller(ctx)
	if req.GetValidateOnly() {
		if members := c.cfg.Meta.Members(); len(members) > 1 && c.cfg.Port.Identity().Cluster != member.Cluster {
			return nil, local.ToStatus(apierror.New(pb.ErrorReason_ERROR_REASON_HAS_MEMBERS,
				fmt.Sprintf("%s is in another cluster, with %s", c.cfg.Name, memberNames(members, c.cfg.Self))))
		}
		return &clusterpb.RejoinResponse{}, nil
	}
	name, _, _ := strings.Cut(member.Name, "@")
	for {
		_, err := c.Join(ctx, name+"@"+member.Address, func(pb.JoinPhase, string) {})
		reason := apierror.ReasonOf(err) // with cluster.seeds, this node also joins by itself
		if err == nil || reason == pb.ErrorReason_ERROR_REASON_ALREADY_MEMBER {
			cadence.Await(ctx, electionPoll, func() bool { return !c.IsSeeking() })
			return &clusterpb.RejoinResponse{}, nil
		}
		if reason != pb.ErrorReason_ERROR_REASON_OPERATION_RUNNING || !cadence.Sleep(ctx, electionPoll) {
			return nil, local.ToStatus(err)
		}
	}
}
