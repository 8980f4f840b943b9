package admin

import (
	"context"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// Bridges are those of this node's settings.
type Bridges interface {
	List() []*pb.Bridge
	// Start reconnects a bridge, or all of them if the name is empty. Start and Stop return the number of bridges that they affect.
	Start(name string, dryRun bool) (int, error)
	Stop(name string, dryRun bool) (int, error)
}

type bridgeService struct {
	pb.UnsafeBridgeServiceServer // a new method must not compile until written
	s                            *Server
}

func (v bridgeService) ShowBridges(context.Context, *pb.ShowBridgesRequest) (*pb.ShowBridgesResponse, error) {
	if v.s.cfg.IsWitness {
		return &pb.ShowBridgesResponse{Witness: new(true)}, nil
	}
	return &pb.ShowBridgesResponse{Bridges: v.s.cfg.Bridges.List()}, nil
}

func (v bridgeService) StartBridge(_ context.Context, req *pb.StartBridgeRequest) (*pb.StartBridgeResponse, error) {
	n, err := v.s.cfg.Bridges.Start(req.GetName(), req.GetDryRun())
	return &pb.StartBridgeResponse{Effect: newEffect(req, counts{"bridges_started": n})}, err
}

func (v bridgeService) StopBridge(_ context.Context, req *pb.StopBridgeRequest) (*pb.StopBridgeResponse, error) {
	if req.GetName() == "" {
		return nil, missing("name", "the bridge name is missing")
	}
	n, err := v.s.cfg.Bridges.Stop(req.GetName(), req.GetDryRun())
	return &pb.StopBridgeResponse{Effect: newEffect(req, counts{"bridges_stopped": n})}, err
}
