package cluster

import (
	"context"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/handover"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
)

// FlushOutbox is called only until the upgrade from release 0.6 is finalized; see handover.IsUnfinalized.
func (s transferService) FlushOutbox(ctx context.Context, req *clusterpb.FlushOutboxRequest) (*clusterpb.FlushOutboxResponse, error) {
	if _, err := s.checkClaim(ctx, req.GetClaim()); err != nil {
		return nil, err
	}
	cfg, id, owner := &s.c.cfg, handover.SessionOf(req.GetClaim()), local.Caller(ctx).Node
	cfg.Port.Changes().Await(ctx, func() bool { return cfg.Port.IsUp(owner) }) // the link in this direction may come up later
	cfg.StandIns.FlushOutbox(ctx, id)
	if err := cfg.Outboxes.Flush(ctx, id); err != nil {
		return nil, local.ToStatus(err)
	}
	return &clusterpb.FlushOutboxResponse{HasBacklog: cfg.Outboxes.HasBacklog(owner), Clock: uint64(cfg.Txns.Observe(0))}, nil
}
