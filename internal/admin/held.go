package admin

import (
	"context"
	"slices"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/waitreport"
	"github.com/mqadmin/mqadmin/internal/engine/waits"
)

func (m maintenanceService) ReleaseHeldWork(ctx context.Context, req *pb.ReleaseHeldWorkRequest) (*pb.ReleaseHeldWorkResponse, error) {
	held, node := m.s.cfg.Held, m.s.cfg.Name
	found, err := held.AwaitWaits(ctx)
	if err != nil {
		return nil, err
	}
	var released, remaining waits.List
	for _, w := range found {
		if w.CanBeReleased() {
			released = append(released, w)
		} else {
			remaining = append(remaining, w)
		}
	}
	resp := &pb.ReleaseHeldWorkResponse{Node: node, Changed: len(released) > 0, DryRun: req.GetDryRun()}
	if resp.GetChanged() {
		resp.Holder = released[0].Name
	}
	if resp.GetChanged() && !req.GetDryRun() {
		if remaining, err = held.ReleaseWaits(ctx, released); err != nil {
			return nil, err
		}
		released = slices.DeleteFunc(released, func(w waits.Wait) bool { return slices.ContainsFunc(remaining, w.IsSameAs) })
	}
	resp.Released, resp.Remaining = waitreport.DescribeAll(node, released), waitreport.DescribeAll(node, remaining)
	return resp, nil
}
