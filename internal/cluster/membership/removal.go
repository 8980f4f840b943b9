package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Remover removes members that cannot be reached, and so cannot leave by themselves.
type Remover struct {
	cfg    *Config
	node   *local.Node
	status *Status
}

// removeUnreachable moves the durable sessions of an unreachable member to other members, and then removes
// it. If the disk of the member returns, the messages on it are fetched. For acceptsLoss, see CheckRemoval.
func (r *Remover) removeUnreachable(
	ctx context.Context, target *state.Member, req *pb.LeaveClusterRequest, acceptsLoss bool, progress func(*pb.LeaveProgress),
) error {
	if err := r.status.beginChange(); err != nil {
		return err
	}
	defer r.status.endChange()
	interval, timeout := req.GetSummaryInterval().AsDuration(), req.GetTimeout().AsDuration()
	if err := r.status.takeTurn(ctx, timeout, progress); err != nil {
		return err
	}
	if !r.node.Meta.IsMember(target.ID) { // the command that had the turn has removed it
		return nil
	}
	if r.node.Port.IsUp(target.ID) { // it has returned while this command waited for its turn
		return newReachableError(target)
	}
	waiting, stop := context.WithTimeout(ctx, timeout)
	defer stop()
	voters := r.node.Meta.Status().Voters
	isOneOfTwo := len(voters) == 2 && slices.Contains(voters, target.ID)
	if isOneOfTwo || !awaitLeader(waiting, r.node) {
		return apierror.New(pb.ErrorReason_ERROR_REASON_RISK_NOT_ACCEPTED, fmt.Sprintf("node %s cannot be reached, and the remaining "+
			"nodes lack the majority needed to remove a member. Start that node again. "+
			"If the node is permanently lost, force its removal: mqadmin cluster leave node=%s --accept-risk=quorum-loss", target.Name, target.Name))
	}
	if err := checkRemoval(ctx, r.node, target.ID, acceptsLoss); err != nil {
		return err
	}
	progress(&pb.LeaveProgress{Phase: pb.LeavePhase_LEAVE_PHASE_REMOVE, Text: target.Name + " cannot be reached; removing it"})
	if err := changeMembers(waiting, r.node, func() error { return r.endConnectionsOf(ctx, target.ID) }); err != nil {
		return err
	}
	if err := r.cfg.Mover.Reassign(ctx, r.cfg.Mover.ListUnowned(target.ID), interval, progress); err != nil {
		return err
	}
	waiting, stop = context.WithTimeout(ctx, timeout)
	defer stop()
	atRisk := r.cfg.Failover.CountAtRisk(target.ID) // the record of its replica does not outlive the member for long
	if err := changeMembers(waiting, r.node, func() error { return r.node.Meta.RemoveMember(ctx, target.ID) }); err != nil {
		return err
	}
	if atRisk > 0 {
		r.reportLostQueues(target, progress)
	}
	// A member that only this node cannot reach may have registered further sessions meanwhile.
	if rest := r.cfg.Mover.ListUnowned(target.ID); len(rest) > 0 {
		return r.cfg.Mover.Reassign(ctx, rest, interval, progress)
	}
	return nil
}

func newReachableError(m *state.Member) error {
	return apierror.New(pb.ErrorReason_ERROR_REASON_OPERATION_RUNNING, "node "+m.Name+" has just become reachable again; repeat the command to move its queues")
}

// endConnectionsOf declares a member down, unless the leader has done so, so that its sessions are offline before
// they move.
func (r *Remover) endConnectionsOf(ctx context.Context, node message.NodeID) error {
	m, ok := r.node.Meta.Member(node)
	if !ok || !m.Up {
		return nil
	}
	_, err := r.node.Meta.NodeDown(ctx, node, m.Incarnation)
	if errors.Is(err, state.ErrFenced) || errors.Is(err, state.ErrNoMember) { // it has restarted, or was removed
		return nil
	}
	return err
}

// reportLostQueues is RecordLostQueues for a removal, whose operator gets a line, too.
func (r *Remover) reportLostQueues(m *state.Member, progress func(*pb.LeaveProgress)) {
	if n := r.RecordLostQueues(m.ID, m.Name); n > 0 {
		text := fmt.Sprintf("any messages that were stored only on %s are lost unless its disk is recovered; sessions affected: %d", m.Name, n)
		progress(&pb.LeaveProgress{Phase: pb.LeavePhase_LEAVE_PHASE_REMOVE, Text: text})
	}
}

// RecordLostQueues records that the messages on the disk of a node are lost. It returns the number of durable
// sessions that may have had some there.
func (r *Remover) RecordLostQueues(node message.NodeID, name string) int {
	n := r.cfg.Failover.CountAtRisk(node)
	if n > 0 {
		r.cfg.Losses.AddDisk(name, n)
		r.node.Log.Warn("a node's disk was lost, and with it an unknown number of queued messages", "node", name, "sessions", n)
	}
	return n
}

// removeFormerSelf removes the unreachable member whose name the calling node has: the caller has
// lost its disk and replaces it.
func (r *Remover) removeFormerSelf(ctx context.Context, by peer.Identity) error {
	m := findSameName(r.node, by.Name, by.Node)
	if m == nil {
		return nil
	}
	if !r.node.IsRunning(m.ID) && !r.node.ReachesMajority() { // only an operator may force a recovery
		return newDiskError(m.Name)
	}
	if !r.node.Port.StateOf(m.ID).IsWrittenOff() {
		return apierror.New(pb.ErrorReason_ERROR_REASON_NAME_TAKEN, fmt.Sprintf("a member named %s is running, or was running a moment ago; "+
			"if that member runs on another machine, give this node a different nodename", m.Name))
	}
	r.node.Log.Warn("a node has restarted with an empty data directory and replaces the previous member of the same name",
		"node", m.Name, "former", m.ID, "new", by.Node)
	req := &pb.LeaveClusterRequest{SummaryInterval: durationpb.New(time.Second), Timeout: durationpb.New(admitWait)}
	return r.removeUnreachable(ctx, m, req, true, func(*pb.LeaveProgress) {}) // its copies were lost with its disk
}

// ReassignUnowned reassigns, on the leader, the sessions of removed members. They remain when the
// node that removed a member fails before it has reassigned the sessions.
func (r *Remover) ReassignUnowned() {
	// Without such sessions no change begins, or a join at this moment would be refused.
	if !r.node.Meta.Status().Leads || len(r.cfg.Mover.ListUnowned()) == 0 {
		return
	}
	if err := r.status.beginChange(); err != nil {
		return
	}
	defer r.status.endChange()
	ctx := r.node.Context()
	if err := r.cfg.Mover.Reassign(ctx, r.cfg.Mover.ListUnowned(), time.Minute, func(*pb.LeaveProgress) {}); err != nil && ctx.Err() == nil {
		r.node.Log.Warn("some sessions of a removed node have not been assigned to another node yet; retrying in a minute", "error", err)
	}
}
