package admin

import (
	"context"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// Bridges are those of this node's settings.
type Bridges interface {
	List() []*pb.Bridge
	// Start lets a bridge connect anew, all with an empty name.
	Start(name string) error
	Stop(name string) error
}

type bridgeService struct {
	pb.UnsafeBridgeServiceServer // a new method must not compile until written
	s                            *Server
}

func (v bridgeService) ShowBridges(context.Context, *pb.ShowBridgesRequest) (*pb.ShowBridgesResponse, error) {
	return &pb.ShowBridgesResponse{Bridges: v.s.cfg.Bridges.List()}, nil
}

func (v bridgeService) StartBridge(_ context.Context, req *pb.StartBridgeRequest) (*pb.StartBridgeResponse, error) {
	return &pb.StartBridgeResponse{}, v.s.cfg.Bridges.Start(req.GetName())
}

func (v bridgeService) StopBridge(_ context.Context, req *pb.StopBridgeRequest) (*pb.StopBridgeResponse, error) {
	if req.GetName() == "" {
		return nil, missing("name", "the bridge name is missing")
	}
	return &pb.StopBridgeResponse{}, v.s.cfg.Bridges.Stop(req.GetName())
}
