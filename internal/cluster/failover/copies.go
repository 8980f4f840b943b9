package failover

import (
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file reports whether the replica of a node is current and can be used.

// HasReplica reports whether the messages of a node can be fetched from a replica whose holder is running.
func (f *Failover) HasReplica(node message.NodeID) bool {
	_, ok := f.FindHolder(node)
	return ok
}

// isBeingEmptied reports whether a node was removed, and no member has inherited the records in its replica yet.
func (f *Failover) isBeingEmptied(node message.NodeID) bool {
	return !f.cfg.Meta.IsMember(node) && f.HasReplica(node)
}

// isEmptyingReplica is isBeingEmptied for a replica on this node.
func (f *Failover) isEmptyingReplica(node message.NodeID) bool {
	r, _ := f.cfg.Meta.Replica(node)
	return r.Holder == f.cfg.Self && f.isBeingEmptied(node)
}

// CountAtRisk returns the number of durable sessions that may have messages on no other disk than that of a node.
func (f *Failover) CountAtRisk(node message.NodeID) int {
	r, _ := f.cfg.Meta.Replica(node)
	if r.IsExact() && f.HasReplica(node) && !f.cfg.IsRunning(node) {
		return 0
	}
	return f.cfg.CountDurableOn(node)
}

// DescribeCopy adds the state of a member's replica to its description.
func (f *Failover) DescribeCopy(node message.NodeID, to *pb.Member) {
	r, ok := f.cfg.Meta.Replica(node)
	if !ok {
		return
	}
	to.CopyHolder = f.cfg.NameOf(r.Holder)
	switch {
	case !f.cfg.IsRunning(r.Holder):
		to.CopyState = pb.CopyState_COPY_STATE_HOLDER_DOWN
	case r.Behind:
		to.CopyState = pb.CopyState_COPY_STATE_CATCHING_UP
	default:
		to.CopyState = pb.CopyState_COPY_STATE_CURRENT
		to.CopyStale = r.Holder == f.cfg.Self && !f.cfg.IsRunning(node) && f.cfg.StandIns.IsStale(node)
	}
	canTakeOver := f.cfg.Settings.RegistersAlone() || len(f.cfg.Meta.Members()) > 2
	if to.GetCopyStale() && canTakeOver {
		to.CopyUsableAt = timestamppb.New(f.findOverdueTime(node))
	}
}
