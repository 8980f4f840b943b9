package gaps

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
	"github.com/mqadmin/mqadmin/internal/cluster/handover"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

const (
	// idlePause precedes a flush for which no message waits, so that many connections that end share one.
	idlePause = 250 * time.Millisecond
	// retryPause follows an attempt that has failed.
	retryPause = 50 * time.Millisecond
)

// outcome is the result of one attempt to flush a node.
type outcome uint8

const (
	// pending: the node or its replica can still answer.
	pending outcome = iota
	// flushed: this node has all entries.
	flushed
	// partlyFlushed: this node has refused some entries, or the other one does not know all its sessions.
	partlyFlushed
	// skipped: neither the node nor its replica is going to answer.
	skipped
)

// flusher is the goroutine that closes the gap of one node. It flushes the node until a flush has succeeded during which the gap was
// not opened again.
type flusher struct {
	*Tracker
	*upstream
	node message.NodeID
	// failingSince is the time since which messages have waited without any attempt having an outcome, or zero.
	failingSince time.Time
}

// run returns when the gap is closed, or this node stops.
func (f *flusher) run() {
	ctx := f.cfg.Context()
	for f.awaitTurn(ctx) {
		began := f.advanceClock()
		isWanted, wasSkipped := f.beginFlush()
		if isWanted && f.failingSince.IsZero() {
			f.failingSince = time.Now()
		}
		result := f.flush(ctx, isWanted)
		isStalled := wasSkipped || time.Since(f.failingSince) >= handover.MaxStall
		if result == pending && isWanted && isStalled {
			result = skipped
		}
		if result == skipped && !wasSkipped {
			f.cfg.Failover.CountYield(f.node)
		}
		if result == pending {
			cadence.Pause(ctx, retryPause)
		} else if isClosed := f.finishFlush(began, result); isClosed {
			return
		}
	}
}

// awaitTurn waits until the next flush is due, and this node accepts offers. It returns false if this node stops.
func (f *flusher) awaitTurn(ctx context.Context) (isRunning bool) {
	f.mu.Lock()
	isWanted := len(f.waiting) > 0
	f.mu.Unlock()
	if !isWanted {
		select {
		case <-f.urged:
		case <-cadence.After(ctx, idlePause):
		case <-ctx.Done():
		}
	}
	return f.cfg.Failover.Await(ctx, phase.Phase.AcceptsOffers) == nil && ctx.Err() == nil
}

// beginFlush precedes each attempt. isWanted reports that a message waits for it.
func (f *flusher) beginFlush() (isWanted, wasSkipped bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.gap.BeginFlush()
	return len(f.waiting) > 0, f.isSkipped
}

// finishFlush records the outcome of an attempt, and has the queues that waited check their early messages again.
func (f *flusher) finishFlush(began ticket.Time, result outcome) (isClosed bool) {
	f.failingSince = time.Time{}
	f.mu.Lock()
	f.gap.FinishFlush(began, result != partlyFlushed)
	f.isSkipped, f.isWhole = result == skipped, result == flushed
	isClosed = !f.gap.IsOpen()
	waiting := f.waiting
	f.waiting = map[message.SessionID]struct{}{}
	anyOpen := false
	for _, u := range f.nodes {
		anyOpen = anyOpen || u.gap.IsOpen()
	}
	f.anyOpen.Store(anyOpen)
	f.mu.Unlock()
	for id := range waiting {
		f.cfg.Queues.Wake(id)
	}
	return isClosed
}

// flush makes one attempt. A node without a link is taken over or skipped only if a message waits for it.
func (f *flusher) flush(ctx context.Context, isWanted bool) outcome {
	cfg := &f.cfg
	isDataNode := cfg.Meta.IsMember(f.node) && !cfg.Meta.IsWitness(f.node)
	switch {
	case !isDataNode || cfg.IsWitness():
		return flushed
	case cfg.IsRunning(f.node):
		result, _ := f.callFlush(ctx, f.node, &clusterpb.FlushOutboxesRequest{}) // the next attempt follows any error
		return result
	case !isWanted:
		return pending
	}
	isExpected := cfg.Failover.IsExpected(f.node) // first, because it ends when MayTakeOver begins
	if holder, ok := cfg.Failover.FindHolder(f.node); ok {
		req := &clusterpb.FlushOutboxesRequest{ReplicaOf: uint64(f.node), MayTakeOver: cfg.Failover.MayTakeOver(f.node)}
		if result, err := f.callFlush(ctx, holder, req); status.Code(err) != codes.NotFound {
			return result
		}
	}
	if isExpected || !cfg.Failover.Phase().ServesOwnSessions() {
		return pending
	}
	return skipped
}

// callFlush has no time limit, but ends with the link to the server.
func (f *flusher) callFlush(ctx context.Context, server message.NodeID, req *clusterpb.FlushOutboxesRequest) (_ outcome, err error) {
	var resp *clusterpb.FlushOutboxesResponse
	if server == f.cfg.Self {
		resp, err = f.ServeFlush(ctx, server, req)
	} else {
		ctx, stop := f.cfg.Port.WhileUp(ctx, server)
		defer stop()
		req.Applied = f.cfg.Meta.Applied()
		resp, err = clusterpb.NewTransferServiceClient(f.cfg.ConnTo(server)).FlushOutboxes(ctx, req)
	}
	if err != nil {
		return pending, err
	}
	f.cfg.Txns.Observe(ticket.Time(resp.GetClock()))
	if !resp.GetIsComplete() {
		return partlyFlushed, nil
	}
	return flushed, nil
}

// ServeFlush offers an owner the entries that wait on this node for its sessions, and returns when it has answered them.
func (t *Tracker) ServeFlush(ctx context.Context, owner message.NodeID, req *clusterpb.FlushOutboxesRequest) (*clusterpb.FlushOutboxesResponse, error) {
	var isComplete bool
	var err error
	if node := message.NodeID(req.GetReplicaOf()); node != 0 {
		isComplete, err = t.cfg.StandIns.FlushReplica(ctx, node, owner, req.GetMayTakeOver())
	} else if err = t.cfg.StandIns.FlushRemoved(ctx, owner); err == nil {
		t.awaitResent(ctx)
		isComplete, err = t.cfg.Outboxes.FlushTo(ctx, owner, handover.MaxStall)
	}
	if err != nil {
		return nil, err
	}
	if !t.cfg.IsRunning(owner) {
		return nil, status.Errorf(codes.Unavailable, "node %s has no link to node %s", t.cfg.Name, t.cfg.NameOf(owner))
	}
	return &clusterpb.FlushOutboxesResponse{IsComplete: isComplete, Clock: uint64(t.cfg.Txns.Observe(0))}, nil
}

// awaitResent keeps a publisher that changes nodes from overtaking its own resent message. FlushTo passes over such a message.
func (t *Tracker) awaitResent(ctx context.Context) {
	if t.cfg.Outboxes.HasResent() {
		ctx, cancel := context.WithTimeout(ctx, handover.MaxStall)
		defer cancel()
		t.cfg.Failover.AwaitResent(ctx)
	}
}
