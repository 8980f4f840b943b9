package admin

import (
	"context"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// HeldWork is the stored work that waits for the holder of this node's second copy. Implemented by failover.Failover.
type HeldWork interface {
	// NameAwaitedHolder returns "" if no work waits for a holder that is out of reach.
	NameAwaitedHolder() string
	// ReleaseHeld returns when that work is delivered without the holder's report.
	ReleaseHeld(ctx context.Context) error
}

func (m maintenanceService) ReleaseHeldWork(ctx context.Context, req *pb.ReleaseHeldWorkRequest) (*pb.ReleaseHeldWorkResponse, error) {
	held := m.s.cfg.Jobs.Held
	holder := held.NameAwaitedHolder()
	resp := &pb.ReleaseHeldWorkResponse{Node: m.s.cfg.Name, Changed: holder != "", DryRun: req.GetDryRun(), Holder: holder}
	if !resp.GetChanged() || req.GetDryRun() {
		return resp, nil
	}
	return resp, held.ReleaseHeld(ctx)
}
