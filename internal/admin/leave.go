package admin

import (
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
)

// Defaults of a leave, as in vmq-admin.
const (
	defaultSummaryInterval = 5 * time.Second
	defaultLeaveTimeout    = time.Minute
)

func (c clusterService) LeaveCluster(req *pb.LeaveClusterRequest, stream grpc.ServerStreamingServer[pb.LeaveClusterResponse]) error {
	req, err := checkLeave(req)
	if err != nil {
		return err
	}
	send := newProgress(stream)
	result, err := c.planLeave(stream.Context(), req)
	if !req.GetDryRun() && apierror.ReasonOf(err) != pb.ErrorReason_ERROR_REASON_NODE_UNKNOWN {
		plan := result // Leave is tried even without a plan, because it waits for an election
		result = &pb.LeaveResult{Effect: plan.GetEffect()}
		result.Outcome, err = c.s.cfg.Leaver.Leave(stream.Context(), req, func(p *pb.LeaveProgress) {
			send.progress(&pb.LeaveClusterResponse{Event: &pb.LeaveClusterResponse_Progress{Progress: p}})
		})
		result.Members = c.memberNames()
		if result.GetOutcome() == pb.LeaveOutcome_LEAVE_OUTCOME_FORGOTTEN && plan.GetOutcome() != result.GetOutcome() {
			result.Effect = newEffect(req, counts{"nodes_removed": 1}) // the node has gone down only just now
		}
	}
	return send.end(&pb.LeaveClusterResponse{Event: &pb.LeaveClusterResponse_Result{Result: result}}, err)
}

func (c clusterService) PlanRecovery(ctx context.Context, req *pb.PlanRecoveryRequest) (*pb.PlanRecoveryResponse, error) {
	if req.GetNode() == "" {
		return nil, missing("node", "the node name is missing")
	}
	return c.s.cfg.Recovery.PlanRecovery(ctx, req.GetNode())
}

// checkLeave returns a copy of the request with the defaults, as the audit log has the request itself.
func checkLeave(req *pb.LeaveClusterRequest) (*pb.LeaveClusterRequest, error) {
	req = proto.CloneOf(req)
	if req.SummaryInterval == nil {
		req.SummaryInterval = durationpb.New(defaultSummaryInterval)
	}
	if req.Timeout == nil {
		req.Timeout = durationpb.New(defaultLeaveTimeout)
	}
	switch {
	case req.GetNode() == "":
		return nil, missing("node", "the node name is missing")
	case req.GetSummaryInterval().AsDuration() <= 0:
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "the summary interval must be positive", "argument", "summary-interval")
	case req.GetTimeout().AsDuration() <= 0:
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "the timeout must be positive", "argument", "timeout")
	}
	return req, nil
}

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

func (m maintenanceService) RemoveNode(req *pb.RemoveNodeRequest, stream grpc.ServerStreamingServer[pb.RemoveNodeResponse]) error {
	leave, err := checkLeave(&pb.LeaveClusterRequest{Node: req.GetNode(), KillSessions: true})
	if err != nil {
		return err
	}
	ctx, send := stream.Context(), newProgress(stream)
	plan, err := m.planRemoval(ctx, req)
	if err == nil && plan.GetChanged() && !req.GetDryRun() {
		if err = m.prepareRemoval(ctx, req, plan); err == nil {
			err = m.s.cfg.Remover.Remove(ctx, leave, plan.GetRunning(), func(p *pb.LeaveProgress) {
				send.progress(&pb.RemoveNodeResponse{Event: &pb.RemoveNodeResponse_Progress{Progress: p}})
			})
		}
	}
	return send.end(&pb.RemoveNodeResponse{Event: &pb.RemoveNodeResponse_Result{Result: plan}}, err)
}

// planRemoval describes the node, and fails if the cluster cannot do without it.
func (m maintenanceService) planRemoval(ctx context.Context, req *pb.RemoveNodeRequest) (*pb.RemoveResult, error) {
	id, durable, err := m.s.cfg.Cluster.DescribeMember(req.GetNode())
	if err != nil {
		return nil, err
	}
	view := m.s.cfg.Cluster.Show()
	if !view.GetHasQuorum() {
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NO_QUORUM,
			"a node cannot be removed without a majority of the cluster; "+
				"start the other nodes, or see \"cluster leave --accept-risk\" if they are permanently lost")
	}
	plan := &pb.RemoveResult{Node: req.GetNode(), DurableSessions: uint64(durable), DryRun: req.GetDryRun()}
	for _, member := range view.GetMembers() {
		if member.GetNodeId() == id {
			plan.Node, plan.Changed, plan.Running = member.GetNode(), true, member.GetRunning() && !member.GetDiverged()
			plan.Witness = member.GetWitness()
			continue
		}
		plan.Members = append(plan.Members, member.GetNode())
		if member.GetWitness() {
			plan.RemainingWitnesses = append(plan.RemainingWitnesses, member.GetNode())
		}
	}
	switch {
	case !plan.GetChanged():
		return plan, nil
	case len(plan.GetMembers()) == 0:
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_LAST_NODE, plan.GetNode()+" is the only node of its cluster", "node", plan.GetNode())
	}
	if err := m.s.cfg.Remover.CheckRemoval(ctx, req.GetNode(), !plan.GetRunning()); err != nil { // prepareRemoval asks for accept_loss
		return nil, err
	}
	switch {
	case !plan.GetRunning():
		return plan, nil
	case slices.Contains(plan.GetMembers(), plan.GetNode()): // calls between nodes are addressed by name
		return nil, invalidArgument("node", "another node is also named "+plan.GetNode()+"; first remove the node of that name that is down")
	}
	status, err := m.s.readStatus(ctx, plan.GetNode())
	if err != nil {
		return nil, err
	}
	plan.Clients, plan.QueuedMessages = uint64(status.GetNumOnline()), new(uint64(status.GetNumQueued()))
	return plan, nil
}

// prepareRemoval makes a running node record that it must not serve clients after its next start. A node that is down
// learns of its removal when it starts.
func (m maintenanceService) prepareRemoval(ctx context.Context, req *pb.RemoveNodeRequest, plan *pb.RemoveResult) error {
	if !plan.GetRunning() {
		if req.GetAcceptLoss() || plan.GetWitness() {
			return nil
		}
		return apierror.New(pb.ErrorReason_ERROR_REASON_RISK_NOT_ACCEPTED,
			plan.GetNode()+" is down, so any messages that are stored only on it would be lost; start it first, or set accept_loss",
			"command", "mqadmin cluster remove node="+plan.GetNode())
	}
	_, err := askNodes(ctx, m.s, target{node: plan.GetNode()}, &pb.CordonNodeRequest{ForRemoval: true}, m.CordonNode)
	return err
}

func (m maintenanceService) ReplaceNode(req *pb.ReplaceNodeRequest, stream grpc.ServerStreamingServer[pb.ReplaceNodeResponse]) error {
	if req.GetNode() == "" {
		return missing("node", "the node name is missing")
	}
	send := newProgress(stream)
	result, err := m.s.cfg.Replacer.Replace(stream.Context(), req.GetNode(), req.GetDryRun(), func(step string) {
		send.progress(&pb.ReplaceNodeResponse{Event: &pb.ReplaceNodeResponse_Step{Step: step}})
	})
	return send.end(&pb.ReplaceNodeResponse{Event: &pb.ReplaceNodeResponse_Result{Result: result}}, err)
}
