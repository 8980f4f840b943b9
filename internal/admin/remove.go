package admin

import (
	"context"
	"slices"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
)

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
