package failover

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// This node keeps each job that it has dispatched to a clean member, and takes it back if the member's node is down. That node may
// have finished and counted the job just before. Its replica shows that, so the jobs wait until the holder has been asked. Without a
// replica, they wait for a node that may only be the slower one to start.

// AwaitsSettlements implements outbox.Failover.
func (f *Failover) AwaitsSettlements(node message.NodeID) bool {
	if !f.cfg.Meta.IsMember(node) {
		return f.isEmptyingReplica(node)
	}
	_, isSettled := f.contacts.settled.Load(node)
	return !isSettled
}

// settleJobs ends AwaitsSettlements for a member that was declared down, or leaves that to a later round.
func (o *outage) settleJobs(holder message.NodeID, choice phase.Takeover) {
	if !o.AwaitsSettlements(o.node) {
		return
	}
	if o.cfg.Outboxes.HasDispatched(o.node) {
		err := o.deleteSettled(holder, choice)
		lacksReplica := status.Code(err) == codes.NotFound || status.Code(err) == codes.Unimplemented // release 0.6 lacks the call
		mayGiveUp := lacksReplica && !o.mayBeStarting(o.node)
		if err != nil && !mayGiveUp {
			return
		}
	}
	o.contacts.settled.Store(o.node, nil)
	o.cfg.Outboxes.Wake()
}

// deleteSettled deletes the jobs that the replica shows as settled. It does not ask for a replica that will not be taken over.
func (o *outage) deleteSettled(holder message.NodeID, choice phase.Takeover) error {
	if choice == phase.NoTakeover || !o.HasReplica(o.node) {
		return status.Error(codes.NotFound, "the second copy cannot be used")
	}
	settled, err := o.readSettled(holder)
	if err == nil {
		o.cfg.Txns.Do(func(tx *txn.Tx) { o.cfg.Outboxes.SettleAll(tx, o.node, settled) })
	}
	return err
}

func (o *outage) readSettled(holder message.NodeID) (ticket.Set, error) {
	if holder == o.cfg.Self {
		return o.cfg.StandIns.ReadSettled(o.cfg.Context(), o.node)
	}
	ctx, cancel := o.cfg.Port.WhileUp(o.cfg.Context(), holder)
	defer cancel()
	resp, err := o.restartClientOf(holder).ReadSettled(ctx, &clusterpb.ReadSettledRequest{ReplicaOf: uint64(o.node)})
	if err != nil {
		return nil, err
	}
	r := fields.Reader{Rest: resp.GetTickets()}
	settled := ticket.ReadSet(&r)
	return settled, r.Err
}

// ReadSettled answers a member that has dispatched jobs to a node that is down.
func (s restartService) ReadSettled(ctx context.Context, req *clusterpb.ReadSettledRequest) (*clusterpb.ReadSettledResponse, error) {
	if _, err := s.f.cfg.CheckCaller(ctx); err != nil {
		return nil, err
	}
	settled, err := s.f.cfg.StandIns.ReadSettled(ctx, message.NodeID(req.GetReplicaOf()))
	return &clusterpb.ReadSettledResponse{Tickets: settled.AppendBinary(nil)}, err
}
