package replica

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/replica/protocol"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file makes the store equal to a replica that was taken over. Clients may have repeated their unanswered requests on other
// nodes, so the store must have exactly those requests that the replica had.

// matchReplica fetches the tail of the replica, or all of it if that is not enough.
func (p *Primary) matchReplica(ctx context.Context, a protocol.MatchReplica) protocol.Fetched {
	fetched := protocol.Fetched{Holder: a.Holder}
	switch {
	case a.IsUrgent:
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		if p.replaceTail(ctx, a.Holder, a.Takeover) != nil {
			fetched.Result = protocol.FetchFailed
		}
	case !p.cfg.Metadata.IsMember(a.Holder):
		fetched.Result = protocol.FetchMissing
	default:
		err := p.replaceTail(ctx, a.Holder, a.Takeover)
		if errors.Is(err, msgstore.ErrOtherBase) {
			p.cfg.Logger.Warn("fetching the whole second copy of the message store", "reason", err)
			_, err = p.fetchReplica(ctx, a.Holder, takeoverToPB(a.Takeover))
		}
		fetched.Result = p.finishFetch(ctx, a.Holder, err)
	}
	return fetched
}

// replaceTail asks the holder only if the store cannot go back to the position of the takeover by itself.
func (p *Primary) replaceTail(ctx context.Context, holder message.NodeID, t Takeover) error {
	if p.cfg.Store.DropTail(t.Position) == nil {
		return nil
	}
	ctx, end := p.tailLimit.Begin(ctx, requestTimeout)
	defer end()
	conn, err := p.awaitConn(ctx, holder)
	if err != nil {
		return err
	}
	resp, err := clusterpb.NewReplicaServiceClient(conn).FetchTail(ctx, &clusterpb.FetchTailRequest{Fence: takeoverToPB(t)})
	if err != nil {
		return err
	}
	return p.cfg.Store.ReplaceTail(resp.GetTail())
}

// offerTail returns a new takeover if the replica is ahead of a starting store, which then fetches the tail. After a power failure,
// only the holder has the last deletions. control is held.
func (h *held) offerTail(store msgstore.Position) Takeover {
	if f := h.follower.Load(); f != nil {
		f.storeDeferred()
	}
	unlock := lock(h.disk)
	view, err := h.readView()
	unlock()
	if err != nil || view.Replica.Position <= store {
		return Takeover{}
	}
	answer, _ := h.handle(protocol.TakeoverRequested{Purpose: protocol.RestorePrimary}) // nothing in the tail was acknowledged
	return answer.Takeover
}

// FetchTail returns the last writes of the caller's replica.
func (s service) FetchTail(ctx context.Context, req *clusterpb.FetchTailRequest) (*clusterpb.FetchTailResponse, error) {
	h, err := s.findReadableReplica(ctx)
	if err != nil {
		return nil, err
	}
	defer lock(h.disk)()
	switch err := h.open(); {
	case isMissing(err):
		return h.fetchLastWrites(req.GetFence())
	case err == nil && !isAtFence(req.GetFence(), h.replica.Progress().Log, h.replica.Position()):
		return nil, status.Error(codes.NotFound, ErrNoReplica.Error())
	case err != nil:
		return nil, err
	}
	tail, err := h.replica.ReadTail()
	return &clusterpb.FetchTailResponse{Tail: tail}, err
}

// fetchLastWrites is FetchTail after the replica was deleted.
func (h *held) fetchLastWrites(fence *clusterpb.Fence) (*clusterpb.FetchTailResponse, error) {
	last, err := h.loadLastWrites()
	if kept := takeoverFromPB(last.GetFence()); err != nil || !isAtFence(fence, kept.Log, kept.Position) {
		return nil, status.Error(codes.NotFound, ErrNoReplica.Error())
	}
	return &clusterpb.FetchTailResponse{Tail: last.GetTail()}, nil
}

func isAtFence(f *clusterpb.Fence, log uint64, p msgstore.Position) bool {
	return protocol.IsSameSeries(f.GetLog(), log) && f.GetPosition() == uint64(p)
}
