package admin

import (
	"context"
	"slices"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
)

// planLeave returns the result that a leave would have in the present state of the cluster. It changes nothing.
func (c clusterService) planLeave(ctx context.Context, req *pb.LeaveClusterRequest) (*pb.LeaveResult, error) {
	id, durable, err := c.s.cfg.Cluster.DescribeMember(req.GetNode())
	if err != nil {
		return nil, err
	}
	view := c.s.cfg.Cluster.Show()
	i := slices.IndexFunc(view.GetMembers(), func(m *pb.Member) bool { return m.GetNodeId() == id })
	if i < 0 {
		return nil, c.newNotMemberError(req)
	}
	node := view.GetMembers()[i]
	var warnings []string
	result := func(outcome pb.LeaveOutcome, changes counts, removed ...string) (*pb.LeaveResult, error) {
		members := slices.DeleteFunc(c.memberNames(), func(name string) bool { return slices.Contains(removed, name) })
		effect := newEffect(req, changes)
		effect.Warnings = warnings
		return &pb.LeaveResult{Outcome: outcome, Members: members, Effect: effect}, nil
	}
	isRunning := node.GetRunning() && !node.GetDiverged() || node.GetNode() == view.GetNode()
	switch {
	case req.GetCancel() && !isRunning:
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE, node.GetNode()+" cannot be reached")
	case !req.GetCancel() && slices.Contains(req.GetAcceptRisks(), pb.Risk_RISK_QUORUM_LOSS):
		plan, err := c.s.cfg.Recovery.PlanRecovery(ctx, req.GetNode())
		if err != nil {
			return nil, err
		}
		lost := make([]string, len(plan.GetLost()))
		for i, m := range plan.GetLost() {
			lost[i] = m.GetNode()
		}
		return result(pb.LeaveOutcome_LEAVE_OUTCOME_FORGOTTEN, counts{"nodes_removed": len(lost)}, lost...)
	case !view.GetHasQuorum() && (!isRunning || req.GetKillSessions()):
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NO_QUORUM, "a node cannot be removed without a majority of the cluster")
	case req.GetDryRun() && !req.GetCancel() && (!isRunning || req.GetKillSessions()) && len(view.GetMembers()) > 1: // Leave checks by itself
		if err := c.s.cfg.Remover.CheckRemoval(ctx, req.GetNode(), false); err != nil {
			return nil, err
		}
	}
	if !isRunning {
		return result(pb.LeaveOutcome_LEAVE_OUTCOME_FORGOTTEN, counts{"nodes_removed": 1, "sessions_moved": durable}, node.GetNode())
	}
	if !req.GetCancel() && !node.GetWitness() {
		if outage, _ := c.describeOutageWithout(ctx, node.GetNode()); outage != "" { // a leave does not depend on this answer
			warnings = append(warnings, outage)
		}
	}
	status, err := c.s.readStatus(ctx, node.GetNode())
	switch online := int(status.GetNumOnline()); {
	case err != nil:
		return nil, err
	case req.GetCancel():
		return result(pb.LeaveOutcome_LEAVE_OUTCOME_RETURNED, counts{"nodes_uncordoned": oneIf(status.GetCordoned())})
	case !req.GetKillSessions():
		return result(pb.LeaveOutcome_LEAVE_OUTCOME_CORDONED, counts{"nodes_cordoned": oneIf(!status.GetCordoned())})
	case len(view.GetMembers()) == 1:
		return result(pb.LeaveOutcome_LEAVE_OUTCOME_LEFT, counts{"nodes_stopped": 1, "connections_closed": online})
	default:
		return result(pb.LeaveOutcome_LEAVE_OUTCOME_LEFT, counts{"nodes_removed": 1, "connections_closed": online, "sessions_moved": durable}, node.GetNode())
	}
}

// newNotMemberError is the error for a leave of a node that has already left the cluster.
func (c clusterService) newNotMemberError(req *pb.LeaveClusterRequest) error {
	err := apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNKNOWN, req.GetNode()+" is not a member; the members are "+strings.Join(c.memberNames(), ", "))
	if req.GetCancel() {
		return err
	}
	return err.MarkGoalReached()
}
