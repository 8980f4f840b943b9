package replica

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file makes the store equal to a replica that was fenced. Clients may have repeated their unanswered requests on other
// nodes, so the store must have exactly those requests that the replica had.

func (o *Primary) recordFence(f *clusterpb.Fence) {
	if f != nil {
		o.reportedFence.Store(f)
	}
}

// checkFence reports whether this process may continue with its store, as far as the known fences show.
func (o *Primary) checkFence(record state.Replica) bool {
	f := o.reportedFence.Swap(nil)
	if record.Fenced != 0 {
		f = &clusterpb.Fence{Log: record.Log, Position: record.Fenced}
	}
	if f == nil || f.GetLog() == o.usedLog {
		return true
	}
	o.usedLog = f.GetLog()
	o.cfg.Host.OnTakeover(takeoverFromPB(f))
	switch at := msgstore.Position(f.GetPosition()); {
	case f.GetLog() != o.inStepLog && !o.precedesFence(record, f): // the store may have been alone
	case at < max(o.cfg.Store.Lineage().Copied, o.gate.state().accepted): // the holder has lost groups that it had confirmed
	case at == o.cfg.Store.OpenedAt() && f.GetLog() != o.sentLog:
	default: // a process that was serving ends even without a tail, because requests may be waiting in its sockets
		o.unmatched = f
		o.markOutdated()
	}
	return o.unmatched == nil
}

// precedesFence reports whether the store has not been alone, because its last group is older than that of the replica. Only a holder
// that has just reported the fence is sure to have the rest.
func (o *Primary) precedesFence(record state.Replica, f *clusterpb.Fence) bool {
	return !o.isUnmarked && record.Fenced == 0 && record.Log == f.GetLog() && uint64(o.firstPosition) < f.GetPosition() && !o.cfg.Metadata.HasLegacyLevel()
}

// matchFence prepares the store for the next opening, and ends this one. The next process compares the positions again, so
// a step that fails here is repeated there.
func (o *Primary) matchFence(ctx context.Context) {
	record, _ := o.cfg.Metadata.Replica(o.cfg.Self)
	o.cfg.Logger.Warn("the second copy of the message store was used while this node was unreachable; continuing from the state of the copy",
		"holder", o.cfg.nameOf(record.Holder))
	if o.unmatched.GetLog() == o.sentLog { // connected clients must not wait for a long transfer
		fetching, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		_ = o.replaceTail(fetching, record.Holder)
	} else if !o.fetchFenced(ctx, record.Holder) {
		return
	}
	o.cfg.Host.OnSuperseded()
	o.cfg.Store.Halt(errStopping)
	o.gate.update(func() { o.gate.isStopping = true })
}

// fetchFenced fetches the tail of the replica, or all of it if that is not enough. If the replica is lost, the store stays as
// it is. It returns false if ctx has ended.
func (o *Primary) fetchFenced(ctx context.Context, holder message.NodeID) bool {
	for o.cfg.isMember(holder) && !o.cfg.Metadata.IsGivenUp() {
		err := o.replaceTail(ctx, holder)
		if errors.Is(err, msgstore.ErrOtherBase) {
			o.cfg.Logger.Warn("fetching the whole second copy of the message store", "reason", err)
			_, err = fetchReplica(ctx, &o.cfg, holder, o.unmatched)
		}
		if err == nil || ctx.Err() != nil {
			return err == nil
		}
		if status.Code(err) == codes.NotFound {
			break
		}
		o.cfg.Logger.Warn("could not fetch the second copy of the message store; retrying", "holder", o.cfg.nameOf(holder), "error", err)
		if !cadence.Pause(ctx, fetchRetry) {
			return false
		}
		if o.mayGoAlone() && !o.cfg.Port.IsUp(holder) {
			break
		}
	}
	o.cfg.Logger.Warn("the second copy of the message store is not available, so messages that were in flight may be delivered twice")
	o.unmarkInStep()
	return true
}

// replaceTail asks the holder only if the store cannot go back to the fence by itself.
func (o *Primary) replaceTail(ctx context.Context, holder message.NodeID) error {
	if o.cfg.Store.DropTail(msgstore.Position(o.unmatched.GetPosition())) == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	conn, err := o.awaitConn(ctx, holder)
	if err != nil {
		return err
	}
	resp, err := clusterpb.NewReplicaServiceClient(conn).FetchTail(ctx, &clusterpb.FetchTailRequest{Fence: o.unmatched})
	if err != nil {
		return err
	}
	return o.cfg.Store.ReplaceTail(resp.GetTail())
}

// FetchTail returns the last writes of the caller's replica.
func (s service) FetchTail(ctx context.Context, req *clusterpb.FetchTailRequest) (*clusterpb.FetchTailResponse, error) {
	h, err := s.findCallersReplica(ctx)
	if err != nil {
		return nil, err
	}
	defer lock(h.disk)()
	switch err := h.open(); {
	case isMissing(err), err == nil && !isAtFence(req.GetFence(), h.replica.Progress().Log, h.replica.Position()):
		return nil, status.Error(codes.NotFound, ErrNoReplica.Error())
	case err != nil:
		return nil, err
	}
	tail, err := h.replica.ReadTail()
	return &clusterpb.FetchTailResponse{Tail: tail}, err
}

func isAtFence(f *clusterpb.Fence, log uint64, p msgstore.Position) bool {
	return f.GetLog() == log && f.GetPosition() == uint64(p)
}
