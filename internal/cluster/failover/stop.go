package failover

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file tells the members about a planned stop, and handles the stop of another member.

// lastAnnouncement is the time for announcing a stop when shutdown_timeout has passed already. Without the announcement, the members
// would serve this node's clients without waiting for their queues.
const lastAnnouncement = 500 * time.Millisecond

// AnnounceClosing tells the members that this node is about to close connections as planned. A member that misses this counts the
// jobs of the clean workers as lost.
func (f *Failover) AnnounceClosing(ctx context.Context) {
	f.ExpectWorkers()
	_, _ = f.callLinked(ctx, func(ctx context.Context, node message.NodeID) error {
		_, err := f.transferClientOf(node).AnnounceClosing(ctx, &clusterpb.AnnounceClosingRequest{})
		return err
	})
}

// StopExchanging ends the exchange of messages and queues with other members, and waits for the answers that are due.
func (f *Failover) StopExchanging(ctx context.Context) error {
	f.announceStop(ctx)
	f.finishJobs(ctx)
	f.isStopping.Store(true)
	f.cfg.Port.StopReceiving()
	return f.cfg.Port.AwaitRest(ctx)
}

// IsStopping reports whether StopExchanging has ended the exchange.
func (f *Failover) IsStopping() bool { return f.isStopping.Load() }

// StepAside asks the members to take over as soon as their links to this node end. It does not wait for the disk.
func (f *Failover) StepAside(ctx context.Context) {
	f.tracker.step(phase.SteppedAside)
	f.cfg.Stalls.Record() // for the replicas, which this node stops following
	f.announceStop(ctx)
}

// Resume undoes StepAside.
func (f *Failover) Resume() { f.tracker.step(phase.Resumed) }

// announceStop ignores errors, because a member that misses it handles the stop like a crash.
func (f *Failover) announceStop(ctx context.Context) {
	if ctx.Err() != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(f.cfg.Context(), lastAnnouncement)
		defer cancel()
	}
	_, _ = f.callLinked(ctx, func(ctx context.Context, node message.NodeID) error {
		_, err := f.restartClientOf(node).AnnounceStop(ctx, &clusterpb.AnnounceStopRequest{})
		return err
	})
}

// RegisterGRPC adds the calls of members that stop or return to the server of the cluster port.
func (f *Failover) RegisterGRPC(r grpc.ServiceRegistrar) {
	clusterpb.RegisterRestartServiceServer(r, restartService{f: f})
}

type restartService struct {
	clusterpb.UnsafeRestartServiceServer
	f *Failover
}

// AnnounceStop waits for the answers to the jobs that were dispatched to the caller, which would otherwise count as lost.
func (s restartService) AnnounceStop(ctx context.Context, _ *clusterpb.AnnounceStopRequest) (*clusterpb.AnnounceStopResponse, error) {
	f := s.f
	remote, err := f.cfg.CheckCaller(ctx)
	if err != nil {
		return nil, err
	}
	f.cfg.Port.RecordStop(remote.Node)
	f.tracker.changes.Wake()
	f.cfg.Groups.OnLink()
	_ = f.cfg.Outboxes.FlushDispatched(ctx, remote.Node) // it fails only if the caller has given up
	return &clusterpb.AnnounceStopResponse{}, nil
}
