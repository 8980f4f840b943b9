package admin

import (
	"context"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// Replacer brings back a node with a new disk. *membership.Replacer implements it.
type Replacer interface {
	// Replace calls report with each step that it begins.
	Replace(ctx context.Context, node string, dryRun bool, report func(step string)) (*pb.ReplaceResult, error)
}

func (m maintenanceService) ReplaceNode(req *pb.ReplaceNodeRequest, stream grpc.ServerStreamingServer[pb.ReplaceNodeResponse]) error {
	if req.GetNode() == "" {
		return missing("node", "the node name is missing")
	}
	send := newProgress(stream)
	result, err := m.s.cfg.Jobs.Replacer.Replace(stream.Context(), req.GetNode(), req.GetDryRun(), func(step string) {
		send.progress(&pb.ReplaceNodeResponse{Event: &pb.ReplaceNodeResponse_Step{Step: step}})
	})
	return send.end(&pb.ReplaceNodeResponse{Event: &pb.ReplaceNodeResponse_Result{Result: result}}, err)
}
