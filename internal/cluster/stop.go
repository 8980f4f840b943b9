package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/handover"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file tells the members about a planned stop, and handles the stop of another member.

// stopPoll is the time between two looks at a member that is stopping.
const stopPoll = 10 * time.Millisecond

// BeginStop reports that this node is about to close its connections.
func (c *Cluster) BeginStop() {
	r, _ := c.cfg.Meta.Replica(c.cfg.Self)
	willBeAdopted := len(c.cfg.Meta.Members()) > 2 || c.cfg.RegistersAlone() && c.cfg.Meta.SupportsSeals()
	c.keepsBacklogs.Store(willBeAdopted && c.hasReplica(c.cfg.Self) && !c.isStopping(r.Holder))
}

// MayRedispatch reports whether the messages of an offline group member may go to other members now. A node that is catching
// up does not know which of them are done. A node that stops leaves them to its holder, which has no time limit.
func (c *Cluster) MayRedispatch() bool { return !c.keepsBacklogs.Load() && !c.IsCatchingUp() }

// StopExchanging ends the exchange of messages and queues with other members, and waits for the answers that are due.
func (c *Cluster) StopExchanging(ctx context.Context) error {
	c.announceStop(ctx)
	c.stopping.Store(c.cfg.Self, nil)
	c.cfg.Port.StopReceiving()
	return c.cfg.Port.AwaitRest(ctx, c.isStopping)
}

func (c *Cluster) announceStop(ctx context.Context) {
	var announced sync.WaitGroup
	for _, node := range c.cfg.Port.Linked() {
		announced.Go(func() {
			ctx, cancel := c.cfg.Port.WhileUp(ctx, node)
			defer cancel()
			// A member that misses this handles the stop like a crash.
			_, _ = c.restartClientOf(node).AnnounceStop(ctx, &clusterpb.AnnounceStopRequest{})
		})
	}
	announced.Wait()
}

func (c *Cluster) isStopping(node message.NodeID) bool {
	_, ok := c.stopping.Load(node)
	return ok
}

// hasEnded reports whether the process of a member is known not to run. A member that is merely silent may be cut off.
func (c *Cluster) hasEnded(node message.NodeID) bool {
	return !c.cfg.Port.IsUp(node) && !c.cfg.Port.IsHeard(node) && (c.isStopping(node) || c.cfg.Port.IsRefusing(node))
}

// awaitSteady implements handover.Config.AwaitSteady.
func (c *Cluster) awaitSteady(ctx context.Context, source message.NodeID) handover.Situation {
	cadence.Await(ctx, stopPoll, func() bool { return !c.isStopping(source) || !c.cfg.Port.IsUp(source) })
	_ = c.AwaitCaughtUp(ctx) // the caller notices the end of ctx
	return handover.Situation{IsSourceUp: c.cfg.Port.IsUp(source), CatchUps: c.catchUp.finished.Load()}
}

// restartService answers the calls of members that stop or return.
type restartService struct {
	clusterpb.UnsafeRestartServiceServer
	service *service
}

func (s restartService) AnnounceStop(ctx context.Context, _ *clusterpb.AnnounceStopRequest) (*clusterpb.AnnounceStopResponse, error) {
	remote, err := s.service.member(ctx)
	if err != nil {
		return nil, err
	}
	s.service.c.stopping.Store(remote.Node, nil)
	return &clusterpb.AnnounceStopResponse{}, nil
}

func (c *Cluster) restartClientOf(node message.NodeID) clusterpb.RestartServiceClient {
	return clusterpb.NewRestartServiceClient(memberConn{c.cfg.Port, node})
}
