package cluster

import (
	"cmp"
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
	"github.com/mqadmin/mqadmin/internal/cluster/handover"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// transferService answers the members that collect queued messages.
type transferService struct {
	clusterpb.UnsafeTransferServiceServer
	c *Cluster
}

func (c *Cluster) transferClientOf(node message.NodeID) clusterpb.TransferServiceClient {
	return clusterpb.NewTransferServiceClient(c.node.ConnTo(node))
}

// checkClaim returns a test that is true for as long as the caller may have the queue of a session.
func (s transferService) checkClaim(ctx context.Context, claim *clusterpb.Claim) (isTheirs func() bool, err error) {
	c := s.c
	if c.Failover.IsStopping() {
		return nil, status.Errorf(codes.Unavailable, "node %s is stopping", c.cfg.Name)
	}
	if err := cmp.Or(c.Failover.Await(ctx, phase.Phase.HandsOverQueues), c.cfg.Replicas.AwaitChecked(ctx)); err != nil {
		return nil, local.ToStatus(err)
	}
	if c.cfg.Meta.Stage().IsGivenUp() { // only the cluster that was recovered without this node may have the queue
		remote, own := local.Caller(ctx), c.cfg.Port.Identity()
		if remote.Cluster != own.Cluster || remote.Generation.Number <= own.Generation.Number {
			return nil, status.Errorf(codes.PermissionDenied, "node %s may not fetch messages, because it is not a member of the recovered cluster", remote.Name)
		}
		return func() bool { return c.cfg.Meta.Stage().IsGivenUp() }, nil
	}
	remote, err := s.c.node.CheckCaller(ctx)
	if err != nil {
		return nil, err
	}
	if !c.canApply(ctx, claim.GetEpoch()) {
		return nil, c.newUninformedError()
	}
	c.awaitOverlayMerge(ctx, remote.Node, claim)
	return c.sender.CheckClaim(ctx, remote.Node, claim)
}

// awaitOverlayMerge waits for a registration that the other node of a pair has made without a majority. Its call shows that the two
// reach each other again, so the merge is about to begin. If this node refused the call instead, the other one would serve its client
// without the queue.
func (c *Cluster) awaitOverlayMerge(ctx context.Context, owner message.NodeID, claim *clusterpb.Claim) {
	if claim.GetEpoch() < state.OverlayIndex(0) || len(c.cfg.Meta.Members()) != 2 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.DownAfter)
	defer cancel()
	c.cfg.Meta.Changes().Await(ctx, func() bool {
		s, ok := c.cfg.Meta.Session(handover.SessionOf(claim))
		return ok && s.Owner == owner
	})
}

func (s transferService) ReadQueue(ctx context.Context, req *clusterpb.ReadQueueRequest) (*clusterpb.ReadQueueResponse, error) {
	if req.GetReplicaOf() != 0 {
		remote, err := s.c.node.CheckCaller(ctx)
		if err != nil {
			return nil, err
		}
		if !s.c.canApply(ctx, req.GetClaim().GetEpoch()) {
			return nil, s.c.newUninformedError()
		}
		return s.c.cfg.StandIns.ReadQueue(ctx, remote.Node, req)
	}
	isTheirs, err := s.checkClaim(ctx, req.GetClaim())
	if err != nil {
		return nil, err
	}
	resp, err := s.c.sender.ReadQueue(ctx, req, isTheirs)
	return resp, delayIfEnding(ctx, err)
}

// delayIfEnding leaves a call unanswered if this node is about to end, which is the only cause of queue.ErrClosed here. If the owner
// got the error, it would serve its client without the queue. Instead it waits until the link is down, and then asks the holder of the
// replica.
func delayIfEnding(ctx context.Context, err error) error {
	if errors.Is(err, queue.ErrClosed) {
		<-ctx.Done()
	}
	return err
}

func (s transferService) DeleteQueue(ctx context.Context, req *clusterpb.DeleteQueueRequest) (*clusterpb.DeleteQueueResponse, error) {
	isTheirs, err := s.checkClaim(ctx, req.GetClaim())
	if err == nil {
		err = s.c.Wills.AwaitPublished(ctx, handover.SessionOf(req.GetClaim()))
	}
	if err != nil {
		return nil, err
	}
	return &clusterpb.DeleteQueueResponse{}, delayIfEnding(ctx, s.c.sender.DeleteQueue(ctx, req, isTheirs))
}

func (s transferService) ReportTaken(ctx context.Context, req *clusterpb.ReportTakenRequest) (*clusterpb.ReportTakenResponse, error) {
	remote, err := s.c.node.CheckCaller(ctx)
	if err != nil {
		return nil, err
	}
	segments, err := group.DecodeSegments(req.GetLanes())
	if err == nil {
		segments, err = s.c.cfg.StandIns.ReportTaken(ctx, remote.Node, segments)
	}
	return &clusterpb.ReportTakenResponse{Lanes: segments.AppendBinary(nil)}, local.ToStatus(err)
}

func (s transferService) AnnounceClosing(ctx context.Context, _ *clusterpb.AnnounceClosingRequest) (*clusterpb.AnnounceClosingResponse, error) {
	if _, err := s.c.node.CheckCaller(ctx); err != nil {
		return nil, err
	}
	s.c.Failover.ExpectWorkers()
	return &clusterpb.AnnounceClosingResponse{}, nil
}

// canApply waits until this node has applied the registration with an epoch's index. It returns false as soon as this
// node detects a netsplit instead, so that the client of the caller does not wait in vain.
func (c *Cluster) canApply(ctx context.Context, index uint64) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.ctx, cancel)()
	isApplied := func() bool { return index >= state.OverlayIndex(0) || c.cfg.Meta.Applied() >= index }
	c.cfg.Meta.Changes().Await(ctx, func() bool { return isApplied() || c.cfg.Meta.IsIsolated() })
	return isApplied()
}

func (c *Cluster) newUninformedError() error {
	return status.Errorf(codes.Unavailable, "node %s cannot reach the leader, so it does not know yet that the session moved to another node", c.cfg.Name)
}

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
