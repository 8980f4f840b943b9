package cluster

import (
	"context"
	"slices"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/handover"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// This file keeps the sessions of a node that is down in service when its message store has a replica. A client that
// reconnects needs none of it, because its new owner fetches the queue by itself.

// Replicas maintains the replica of this node's message store. Implemented by replica.Primary.
type Replicas interface {
	// Wake reports that a link has changed.
	Wake()
	// AwaitChecked returns when the store is not suspected of being outdated.
	AwaitChecked(ctx context.Context) error
	// IsRecovering reports whether the store is about to be replaced, and answers no batch until then.
	IsRecovering() bool
	// Release gives up the replica before this node leaves. resume undoes that.
	Release(ctx context.Context) (resume func(), err error)
}

// StandIns serve the queues of nodes that are down. Implemented by standin.Service.
type StandIns interface {
	handover.StandIns
	// Fence reports whether this node has a usable replica of a member, and keeps it usable until the member returns.
	Fence(node message.NodeID) bool
	// TakeOver sends the outboxes and lends the jobs in that replica.
	TakeOver(node message.NodeID)
}

// failoverInterval is the time between two looks at the nodes that are down.
const failoverInterval = time.Second

// hasReplica reports whether the messages of a node can be fetched from a replica at present.
func (c *Cluster) hasReplica(node message.NodeID) bool {
	r, ok := handover.FindReplica(c.cfg.Meta, node)
	return ok && (r.Holder == c.cfg.Self || c.cfg.Port.IsUp(r.Holder))
}

// HadSplitBrain reports whether a session was fetched from a replica of this node's store that may have been outdated.
func (c *Cluster) HadSplitBrain(id message.SessionID) bool {
	s, ok := c.cfg.Meta.Session(id)
	if !ok {
		return true // this node was given up
	}
	q, isCopied := s.CopiedFrom(c.cfg.Self)
	return isCopied && (!q.Exact || c.catchUp.hasAcceptedAlone.Load())
}

// WasFetched implements queue.Failover.
func (c *Cluster) WasFetched(job ticket.ID) bool {
	r, _ := c.cfg.Meta.Replica(c.cfg.Self)
	return r.FetchedJobs.Has(job)
}

// countAtRisk returns the number of durable sessions that may have messages on no other disk than that of a node.
func (c *Cluster) countAtRisk(node message.NodeID) int {
	if r, _ := c.cfg.Meta.Replica(node); r.IsExact() && c.hasReplica(node) && !c.cfg.Port.IsUp(node) && node != c.cfg.Self {
		return 0
	}
	return c.node.CountDurableOn(node)
}

// describeCopy adds the state of a member's replica to its description.
func (c *Cluster) describeCopy(node message.NodeID, to *pb.Member) {
	r, ok := c.cfg.Meta.Replica(node)
	if !ok {
		return
	}
	switch to.CopyHolder = c.node.NameOf(r.Holder); {
	case r.Holder != c.cfg.Self && !c.cfg.Port.IsUp(r.Holder):
		to.CopyState = pb.CopyState_COPY_STATE_HOLDER_DOWN
	case r.Behind:
		to.CopyState = pb.CopyState_COPY_STATE_CATCHING_UP
	default:
		to.CopyState = pb.CopyState_COPY_STATE_CURRENT
	}
}

// mayMissRegistrations reports whether another member may be accepting clients without a majority.
func (c *Cluster) mayMissRegistrations() bool {
	return slices.ContainsFunc(c.cfg.Meta.Members(), func(m *state.Member) bool { return m.ID != c.cfg.Self && (!m.Up || !c.cfg.Port.IsUp(m.ID)) })
}
