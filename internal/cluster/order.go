package cluster

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// HasGaps implements queue.Upstream.
func (c *Cluster) HasGaps() bool { return c.gaps.HasGaps() }

// FindAwaited implements queue.Upstream. An older message is either in the queue of a source, or in an outbox.
func (c *Cluster) FindAwaited(m queue.Candidate) message.NodeID {
	if node := c.gaps.FindAwaited(m); node != 0 || !m.HasSources {
		return node
	}
	return c.receiver.FindAwaited(m.Session, m.Issued)
}

// CollectMessages waits until no other node has a message for a session of this node, which must have no subscriptions any more. It
// calls onReachable once, when the reachable nodes have sent theirs. It returns false if ctx ends first.
func (c *Cluster) CollectMessages(ctx context.Context, id message.SessionID, onReachable func()) (isDone bool) {
	isComplete := func() bool {
		s, isKnown := c.cfg.Meta.Session(id)
		hasSources := isKnown && len(s.Sources) > 0
		return c.gaps.FlushSession(ctx, id) && !hasSources
	}
	isDone = isComplete()
	onReachable()
	for !isDone && c.gaps.AwaitAllNodes(ctx) {
		isDone = isComplete()
	}
	return isDone
}

func (s transferService) FlushOutboxes(ctx context.Context, req *clusterpb.FlushOutboxesRequest) (*clusterpb.FlushOutboxesResponse, error) {
	c := s.c
	owner, err := c.node.CheckCaller(ctx)
	if err != nil {
		return nil, err
	}
	if !c.Failover.Phase().HandsOverQueues() {
		return nil, status.Errorf(codes.Unavailable, "node %s cannot use its message store at present", c.cfg.Name)
	}
	knowsOwners := c.canApply(ctx, req.GetApplied())
	resp, err := c.gaps.ServeFlush(ctx, owner.Node, req)
	if err == nil && !knowsOwners {
		resp.IsComplete = false
	}
	return resp, err
}
