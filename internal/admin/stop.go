package admin

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// Stopper is a Node whose process can be stopped.
type Stopper interface {
	// Stop makes the process end and returns before it does.
	Stop(ctx context.Context) error
}

func (n nodeService) StopNode(ctx context.Context, req *pb.StopNodeRequest) (*pb.StopNodeResponse, error) {
	stopper, ok := n.s.cfg.Node.(Stopper)
	if !ok {
		return nil, status.Error(codes.Unimplemented, "this node cannot be stopped through the admin API")
	}
	resp := &pb.StopNodeResponse{Node: n.s.cfg.Name, Sessions: n.s.cfg.Node.Status().GetNumOnline()}
	if req.GetDryRun() {
		return resp, nil
	}
	return resp, stopper.Stop(ctx)
}
