package cluster

import (
	"context"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/handover"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file tells the members about a planned stop, and handles the stop of another member.

// stopPoll is the time between two looks at a member that is stopping.
const stopPoll = 10 * time.Millisecond

// StopExchanging ends the exchange of messages and queues with other members, and waits for the answers that are due.
func (c *Cluster) StopExchanging(ctx context.Context) error {
	c.announceStop(ctx)
	c.finishJobs(ctx)
	c.stopping.Store(c.cfg.Self, nil)
	c.cfg.Port.StopReceiving()
	return c.cfg.Port.AwaitRest(ctx, c.isStopping)
}

func (c *Cluster) announceStop(ctx context.Context) {
	if ctx.Err() != nil { // even without time left, or the members would serve this node's clients without waiting for their queues
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(c.ctx, time.Second/2)
		defer cancel()
	}
	c.callLinked(ctx, func(ctx context.Context, node message.NodeID) {
		// A member that misses this handles the stop like a crash.
		_, _ = c.restartClientOf(node).AnnounceStop(ctx, &clusterpb.AnnounceStopRequest{})
	})
}

func (c *Cluster) isStopping(node message.NodeID) bool {
	_, ok := c.stopping.Load(node)
	return ok
}

// hasEnded reports whether the process of a member is known not to run. A member that is merely silent may be cut off.
func (c *Cluster) hasEnded(node message.NodeID) bool {
	return !c.cfg.Port.IsUp(node) && !c.cfg.Port.IsHeard(node) && (c.isStopping(node) || c.cfg.Port.IsRefusing(node))
}

// AwaitSteady implements handover.Failover.
func (c *Cluster) AwaitSteady(ctx context.Context, source message.NodeID) handover.Situation {
	cadence.Await(ctx, stopPoll, func() bool { return !c.isStopping(source) || !c.cfg.Port.IsUp(source) })
	_ = c.AwaitCaughtUp(ctx) // the caller notices the end of ctx
	return handover.Situation{IsSourceUp: c.cfg.Port.IsUp(source), CatchUps: c.catchUp.finished.Load()}
}

// restartService answers the calls of members that stop or return.
type restartService struct {
	clusterpb.UnsafeRestartServiceServer
	c *Cluster
}

func (s restartService) AnnounceStop(ctx context.Context, _ *clusterpb.AnnounceStopRequest) (*clusterpb.AnnounceStopResponse, error) {
	remote, err := s.c.node.CheckCaller(ctx)
	if err != nil {
		return nil, err
	}
	c := s.c
	c.stopping.Store(remote.Node, nil)
	c.cfg.Groups.OnLink()
	_ = c.cfg.Outboxes.FlushDispatched(ctx, remote.Node) // a loan without an answer would count as lost
	return &clusterpb.AnnounceStopResponse{}, nil
}

func (c *Cluster) restartClientOf(node message.NodeID) clusterpb.RestartServiceClient {
	return clusterpb.NewRestartServiceClient(c.node.ConnTo(node))
}
