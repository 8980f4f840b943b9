package admin

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// Finalizer completes an upgrade. It is implemented by membership.Finalizer.
type Finalizer interface {
	// Finalize turns on the formats of this release, and reports whether that was still to do.
	Finalize(ctx context.Context, isDryRun bool) (wasPending bool, err error)
	// IsFinalized reports whether they are on.
	IsFinalized() bool
}

func (c clusterService) FinalizeUpgrade(ctx context.Context, req *pb.FinalizeUpgradeRequest) (*pb.FinalizeUpgradeResponse, error) {
	if c.s.cfg.Finalizer == nil {
		return nil, status.Error(codes.Unimplemented, "this node cannot finalize an upgrade")
	}
	wasPending, err := c.s.cfg.Finalizer.Finalize(ctx, req.GetDryRun())
	if err != nil {
		return nil, err
	}
	return &pb.FinalizeUpgradeResponse{Effect: newEffect(req, counts{"upgrades_finalized": oneIf(wasPending)})}, nil
}
