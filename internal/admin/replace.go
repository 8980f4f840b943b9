package admin

import (
	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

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
