package cluster

import (
	"context"
	"log/slog"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/handover"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
)

func (c *Cluster) initHandover() {
	cfg := handover.Config{
		Self: c.cfg.Self, Queues: c.cfg.Queues, Txns: c.cfg.Txns, Outboxes: c.cfg.Outboxes, Metadata: c.cfg.Meta, Ending: &c.ending,
		Groups: c.cfg.Groups, Remnants: c.cfg.Remnants, StandIns: c.cfg.StandIns, Settings: c.cfg.Settings,
		Nodes: handoverNodes{c}, Tasks: c.node, Failover: c.Failover, Gaps: c.gaps, PageEntries: queue.PageEntries, MemoryBytes: c.cfg.TransferBytes,
		Metrics: c.cfg.Metrics, Logger: slog.New(logging.LimitRepeated(c.log.Handler())), // a failed node concerns all its sessions
	}
	c.receiver, c.sender = handover.NewReceiver(c.ctx, cfg), handover.NewSender(cfg)
}

// handoverNodes implements handover.Nodes.
type handoverNodes struct{ c *Cluster }

func (h handoverNodes) IsUp(node message.NodeID) bool { return h.c.cfg.Port.IsUp(node) }

func (h handoverNodes) HasAddress(node message.NodeID) bool {
	_, ok := h.c.cfg.Port.Address(node)
	return ok
}

func (h handoverNodes) TransferClient(node message.NodeID) clusterpb.TransferServiceClient {
	return h.c.transferClientOf(node)
}

// failoverSessions implements failover.Sessions.
type failoverSessions struct{ c *Cluster }

func (s failoverSessions) RetryFetches()               { s.c.receiver.Retry() }
func (s failoverSessions) ReleaseMessages()            { s.c.receiver.EndDoubts() }
func (s failoverSessions) Reconciled() <-chan struct{} { return s.c.reconciled }

func (s failoverSessions) MoveOffline(ctx context.Context, sessions []*state.Session) error {
	return s.c.mover.MoveOffline(ctx, sessions)
}
