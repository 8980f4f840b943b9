package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
	"github.com/mqadmin/mqadmin/internal/cluster/ban"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// undoTimeout limits the undo of a failed join.
const undoTimeout = time.Minute

// Join makes this node a member of the cluster of the discovery node. The former metadata of this
// node is kept and, once the node is a member, merged into the cluster's. If an error or the end
// of ctx comes before that, both sides are restored.
//
// The users, ACL rules, API keys, settings and bans of the cluster replace those of this node. dropped names, for operators,
// those that the cluster does not have.
func (c *Cluster) Join(ctx context.Context, discovery string, progress func(step pb.JoinPhase, text string)) (dropped []string, err error) {
	if !c.membershipMu.TryLock() {
		return nil, c.changeRunningError()
	}
	defer c.membershipMu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, c.cfg.JoinTimeout)
	defer cancel()

	name, address, err := ParseNode(discovery)
	if err != nil {
		return nil, err
	}
	if err := c.checkSessionsRead(); err != nil {
		return nil, err
	}
	progress(pb.JoinPhase_JOIN_PHASE_CONNECT, "connecting to "+address)
	conn, remote, err := c.discover(ctx, name, address)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	progress(pb.JoinPhase_JOIN_PHASE_CHECK, fmt.Sprintf("reached %s of cluster %s", remote.Name, remote.Cluster))
	if c.hasMoved(remote) { // the handshake has exchanged the new addresses
		progress(pb.JoinPhase_JOIN_PHASE_CHECK, fmt.Sprintf("node %s is already a member of this cluster, and was found at its new address %s",
			remote.Name, remote.Address))
		return nil, nil
	}
	other, err := c.checkJoin(ctx, conn, remote)
	if err != nil {
		return nil, err
	}
	c.isInJoin.Store(true)
	defer c.isInJoin.Store(false)
	c.HoldJobs() // any member may have dispatched them after a removal of this node
	defer c.holdForMerge(false)
	returns, former := c.cfg.Meta.IsGivenUp(), c.cfg.Meta.View()
	if err := c.becomeMember(ctx, conn, other, progress); err != nil {
		return nil, err
	}
	// This node is a member now; the join can no longer be undone.
	c.newDisk.claim.Store(nil)
	ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), c.cfg.JoinTimeout)
	defer cancel()
	progress(pb.JoinPhase_JOIN_PHASE_MERGE, "merging this node's sessions and retained messages")
	if err := c.mergeFormerState(ctx); err != nil {
		c.node.Go(func() { c.finishJoin(returns) })
		return nil, fmt.Errorf("this node has joined the cluster, but could not merge its existing sessions; the merge is retried in the background: %w", err)
	}
	c.holdForMerge(false)
	c.awaitFullMember(ctx)
	if returns {
		err = c.resumeService()
	}
	return findDropped(former, c.cfg.Meta.View()), err
}

// checkSessionsRead refuses a join while sessions on this node's disk are missing from the metadata. The cluster would
// acknowledge messages without storing them for those sessions.
func (c *Cluster) checkSessionsRead() error {
	if !c.hasUnreadSessions.Load() {
		return nil
	}
	return apierror.New(pb.ErrorReason_ERROR_REASON_OPERATION_RUNNING,
		"node "+c.cfg.Name+" has not yet been able to read all sessions from its disk; check the log of that node, then repeat the command")
}

// voteTimeout limits awaitFullMember.
const voteTimeout = 5 * time.Second

// awaitFullMember waits until this node votes, unless all seats are taken, and is linked to every running
// member. So a script which adds several nodes finds each one in its final state.
func (c *Cluster) awaitFullMember(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, voteTimeout)
	defer cancel()
	cadence.Await(ctx, 10*time.Millisecond, func() bool {
		voters := c.cfg.Meta.Status().Voters
		isUnlinked := func(m *state.Member) bool { return m.ID != c.cfg.Self && m.Up && !c.cfg.Port.IsUp(m.ID) }
		return (slices.Contains(voters, c.cfg.Self) || len(voters) >= meta.MaxVoters) && !slices.ContainsFunc(c.cfg.Meta.Members(), isUnlinked)
	})
	// A member that has not heard of the new voter refuses to vote for it, so the cluster would not survive the loss
	// of its leader yet. Every member that applies a later command has heard of it.
	if index, err := c.cfg.Meta.NodeUp(ctx, c.cfg.Self, c.cfg.Meta.Incarnation()); err == nil {
		_ = c.cfg.Meta.WaitVisible(ctx, index) // the join has succeeded in any case
	}
}

// discover connects to the discovery node and returns its identity.
func (c *Cluster) discover(ctx context.Context, name, address string) (conn *grpc.ClientConn, remote peer.Identity, err error) {
	if err = peer.ErrSelf; address != c.cfg.Address && name != c.cfg.Name {
		conn, remote, err = c.cfg.Port.DialAddress(ctx, address)
	}
	op, isNetwork := errors.AsType[*net.OpError](err)
	switch {
	case err == nil:
		return conn, remote, nil
	case name == c.cfg.Name && address == c.cfg.Address: // a script runs the same join on every node
		err = apierror.New(pb.ErrorReason_ERROR_REASON_SELF_JOIN, name+" is this node itself").MarkGoalReached()
	case errors.Is(err, peer.ErrSelf):
		err = apierror.New(pb.ErrorReason_ERROR_REASON_SELF_JOIN, fmt.Sprintf("%s is this node itself (%s, cluster port %s); specify another node, for example discovery-node=VerneMQ@192.168.100.124", name, c.cfg.Name, c.cfg.Address))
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

// checkJoin makes all checks of a join, on both sides, before anything is changed.
func (c *Cluster) checkJoin(ctx context.Context, conn *grpc.ClientConn, remote peer.Identity) (*clusterpb.DescribeResponse, error) {
	client := clusterpb.NewClusterServiceClient(conn)
	other, err := describeCluster(ctx, client, remote)
	if err != nil {
		return nil, err
	}
	members := c.cfg.Meta.Members()
	if err := c.checkGeneration(ctx, client, remote, other); err != nil {
		return nil, err
	}
	if len(members) > 1 && !c.cfg.Meta.IsGivenUp() {
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_HAS_MEMBERS, fmt.Sprintf("node %s is already in a cluster with other members (%s); "+
			"only a standalone node can run `cluster join`, so leave the current cluster first: mqadmin cluster leave node=%s -k",
			c.cfg.Name, memberNames(members, c.cfg.Self), c.cfg.Name))
	}
	c.noteClaim(other)
	err = c.checkMembers(ctx, other)
	if c.seeking.Load() && apierror.ReasonOf(err) == pb.ErrorReason_ERROR_REASON_NAME_TAKEN {
		// An unreachable member with the name of this node is this node before it lost its disk.
		if _, err := client.Forget(ctx, &clusterpb.ForgetRequest{}); err != nil {
			return nil, local.FromStatus(remote.Name, err)
		}
		return c.checkJoin(ctx, conn, remote)
	}
	if err != nil {
		return nil, err
	}
	// The members may have waited for a leader, which a forced recovery has provided. The cluster refuses a node of the former generation.
	now, err := describeCluster(ctx, client, remote)
	if err == nil && now.GetGenerationId() != other.GetGenerationId() {
		return c.checkJoin(ctx, conn, remote)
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
func (c *Cluster) checkMembers(ctx context.Context, other *clusterpb.DescribeResponse) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, m := range other.GetMembers() {
		if !m.GetRunning() && m.GetId() != other.GetSelf().GetId() {
			continue
		}
		g.Go(func() error {
			conn, err := c.dialMember(ctx, m)
			if err != nil {
				return err
			}
			defer conn.Close()
			_, err = clusterpb.NewClusterServiceClient(conn).Admit(ctx, &clusterpb.AdmitRequest{Member: c.selfMember(), ValidateOnly: true})
			return local.FromStatus(m.GetName(), err)
		})
	}
	return g.Wait()
}

// dialMember connects to a node at the address that it announces.
func (c *Cluster) dialMember(ctx context.Context, m *clusterpb.Member) (*grpc.ClientConn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialBackTimeout)
	defer cancel()
	conn, remote, err := c.cfg.Port.DialAddress(ctx, m.GetAddress())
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
		m.GetName(), m.GetAddress(), c.cfg.Name, dialCause(err), m.GetName()))
}

// dialCause returns the error of the operating system from a failed connection, without the
// address, which the sentence already has.
func dialCause(err error) error {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Err
	}
	return err
}

// selfMember describes this node to others.
func (c *Cluster) selfMember() *clusterpb.Member {
	return &clusterpb.Member{Id: uint64(c.cfg.Self), Name: c.cfg.Name, Address: c.cfg.Address, Version: c.cfg.Version, Level: state.Level}
}

// becomeMember replaces the metadata of this node by a replica of the cluster's. After an error it
// restores both sides.
func (c *Cluster) becomeMember(ctx context.Context, conn *grpc.ClientConn, other *clusterpb.DescribeResponse, progress func(pb.JoinPhase, string)) (err error) {
	before := c.cfg.Port.Identity()
	undo := context.WithoutCancel(ctx)
	if err := c.cfg.Meta.PrepareJoin(ctx); err != nil {
		if !errors.Is(err, meta.ErrJoining) && c.cfg.Meta.Status().Joining {
			c.node.Go(c.retryAbort)
		}
		return fmt.Errorf("could not save this node's current metadata before the join: %w", err)
	}
	admitted := false
	client := clusterpb.NewClusterServiceClient(conn)
	defer func() {
		if err == nil {
			return
		}
		undo, cancel := context.WithTimeout(undo, undoTimeout)
		defer cancel()
		if admitted {
			if _, e := client.Withdraw(undo, &clusterpb.WithdrawRequest{Node: uint64(c.cfg.Self)}); e != nil {
				c.log.Warn("the cluster still lists this node as a member; "+
					"to remove this node, run `mqadmin cluster leave` on another member", "node", c.cfg.Name, "error", e)
			}
		}
		c.cfg.Port.SetIdentity(before)
		if e := c.cfg.Meta.AbortJoin(undo); e != nil {
			c.node.Go(c.retryAbort)
			err = errors.Join(err, fmt.Errorf("could not restore this node's previous metadata: %w", e))
		}
		c.refreshMembers()
	}()
	defer c.yieldClock()()
	id := before
	id.Cluster = message.ClusterID(other.GetCluster())
	id.Generation = message.Generation{Number: other.GetGeneration(), Random: other.GetGenerationId()}
	c.cfg.Port.SetIdentity(id)
	c.cfg.Port.SetMembers(peerMembers(other.GetMembers()))

	resp, err := client.Admit(ctx, &clusterpb.AdmitRequest{Member: c.selfMember()})
	if err != nil {
		return local.FromStatus(other.GetSelf().GetName(), err)
	}
	admitted = true
	progress(pb.JoinPhase_JOIN_PHASE_CATCH_UP, fmt.Sprintf("the cluster has admitted this node; receiving the cluster's metadata up to index %d",
		resp.GetCommit()))
	c.holdForMerge(true)
	if err := c.cfg.Meta.CommitJoin(ctx, meta.JoinInfo{Cluster: message.ClusterID(resp.GetCluster()), Commit: resp.GetCommit()}); err != nil {
		return fmt.Errorf("could not catch up with the cluster's metadata: %w", err)
	}
	progress(pb.JoinPhase_JOIN_PHASE_PROMOTE, "caught up")
	return nil
}

// retryAbort restores the metadata from before a failed join, if the disk did not allow that at once. The node has
// no metadata until then.
func (c *Cluster) retryAbort() {
	for isDone := false; !isDone && cadence.Sleep(c.ctx, time.Second); {
		if !c.membershipMu.TryLock() {
			continue
		}
		err := c.cfg.Meta.AbortJoin(c.ctx)
		if isDone = err == nil || errors.Is(err, meta.ErrNotJoining); err == nil {
			c.refreshMembers()
		}
		c.membershipMu.Unlock()
	}
}

// finishJoin repeats the merge of an interrupted join until it succeeds or the node stops. resume says that the node had
// stopped serving clients before the join.
func (c *Cluster) finishJoin(resume bool) {
	for attempt := 0; c.cfg.Meta.PendingMerge() != nil; attempt++ {
		err := c.mergeFormerState(c.ctx)
		if err != nil && attempt == 0 && c.ctx.Err() == nil {
			c.log.Warn("could not finish an interrupted join; retrying", "error", err)
		}
		if err != nil && !cadence.Sleep(c.ctx, time.Second) {
			return
		}
	}
	if !resume {
		return
	}
	if err := c.resumeService(); err != nil {
		c.log.Error("this node has joined the cluster, but could not resume serving clients", "error", err)
	}
}

// mergeFormerState adds the former sessions and retained messages of this node to the joined
// cluster. It also runs at a start, for a join whose process ended earlier.
func (c *Cluster) mergeFormerState(ctx context.Context) error {
	if _, err := c.cfg.Meta.NodeUp(ctx, c.cfg.Self, c.cfg.Meta.Incarnation()); err != nil {
		return fmt.Errorf("announcing this node: %w", err)
	}
	res, err := c.cfg.Meta.Merge(ctx)
	if err != nil {
		return err
	}
	for id, epoch := range res.Registered {
		c.cfg.Sessions.SetEpoch(id, epoch)
	}
	c.syncConnections() // closes those of res.Superseded
	c.reconcile()
	c.log.Info("joined the cluster", "members", memberNames(c.cfg.Meta.Members(), 0), "sessions_merged", len(res.Registered), "retained_merged", res.Retained, "sessions_lost", len(res.Superseded))
	return nil
}

func peerMembers(list []*clusterpb.Member) []peer.Member {
	out := make([]peer.Member, len(list))
	for i, m := range list {
		out[i] = peer.Member{ID: message.NodeID(m.GetId()), Name: m.GetName(), Address: m.GetAddress()}
	}
	return out
}

// findDropped names the users, ACL rules, API keys, settings and bans of the former metadata that the present one
// does not have.
func findDropped(former, now *state.View) (out []string) {
	for _, k := range former.Keys() {
		if _, ok := now.Key(k.GetHash(), k.GetScope()); !ok {
			out = append(out, "API key "+apikey.Key{Hash: apikey.Hash(k.GetHash())}.ID()+" ("+k.GetScope()+")")
		}
	}
	settings := now.Settings()
	for key, value := range former.Settings() {
		if settings[key] != value {
			out = append(out, "setting "+key)
		}
	}
	for _, d := range former.Declarations() {
		if now.Declaration(d.Key) == nil {
			out = append(out, "declared group "+d.Key.String())
		}
	}
	bans := now.Bans()
	for _, n := range former.Bans() {
		if !slices.ContainsFunc(bans, func(o *ban.Ban) bool { return o.Target == n.Target }) {
			out = append(out, "ban of "+n.Target.String())
		}
	}
	if users, rules := former.Accounts().CountMissingIn(now.Accounts()); users+rules > 0 {
		out = append(out, fmt.Sprintf("MQTT users (%d) and ACL rules (%d)", users, rules))
	}
	slices.Sort(out)
	return out
}
