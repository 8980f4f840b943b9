package admin

import (
	"context"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

func (c clusterService) FinalizeUpgrade(ctx context.Context, req *pb.FinalizeUpgradeRequest) (*pb.FinalizeUpgradeResponse, error) {
	wasPending, err := c.s.cfg.Finalizer.Finalize(ctx, req.GetDryRun())
	if err != nil {
		return nil, err
	}
	return &pb.FinalizeUpgradeResponse{Effect: newEffect(req, counts{"upgrades_finalized": oneIf(wasPending)})}, nil
}
