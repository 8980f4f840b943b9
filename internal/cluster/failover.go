package cluster

import (
	"context"
	"slices"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/handover"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file keeps the sessions of a node that is down in service when its message store has a replica. A client that
// reconnects needs none of it, because its new owner fetches the queue by itself.

// Replicas maintains the replica of this node's message store. Implemented by replica.Owner.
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
}

// failoverInterval is the time between two looks at the nodes that are down.
const failoverInterval = time.Second

// forwardSpooled takes the messages of sessions that have moved out of the spools for nodes that are down.
func (c *Cluster) forwardSpooled() {
	for pause := failoverInterval; cadence.Sleep(c.ctx, pause); {
		frames := 0
		for key := range c.copiedFrom.Range {
			c.copiedFrom.Delete(key)
			node, _ := key.(message.NodeID)
			if m, ok := c.cfg.Meta.Member(node); ok {
				frames += c.cfg.Router.ForwardSpooled(c.ctx, m)
			}
		}
		pause = min(max(failoverInterval, restPerFrame*time.Duration(frames)), expiryInterval)
	}
}

// markCopied has forwardSpooled look at the spools of all unreachable members that have a replica.
func (c *Cluster) markCopied() {
	for _, m := range c.cfg.Meta.Members() {
		if _, ok := c.cfg.Meta.Replica(m.ID); ok && c.isUnreachable(m) {
			c.copiedFrom.Store(m.ID, nil)
		}
	}
}

// hasReplica reports whether the messages of a node can be fetched from a replica at present.
func (c *Cluster) hasReplica(node message.NodeID) bool {
	r, ok := handover.FindReplica(c.cfg.Meta, node)
	return ok && (r.Holder == c.cfg.Self || c.cfg.Port.IsUp(r.Holder))
}

// AwaitsRepeats reports whether a member that a session was copied from may still hand over messages that the session has received.
func (c *Cluster) AwaitsRepeats(id message.SessionID) bool {
	s, ok := c.cfg.Meta.Session(id)
	return ok && slices.ContainsFunc(s.Sources, func(src state.Source) bool {
		_, isMember := c.cfg.Meta.Member(src.Node)
		return src.Copied && isMember
	})
}

// HasForked reports whether a session was fetched from a replica of this node's store that may have been outdated.
func (c *Cluster) HasForked(id message.SessionID) bool {
	s, ok := c.cfg.Meta.Session(id)
	if !ok {
		return true // this node was given up
	}
	q, _ := s.CopiedFrom(c.cfg.Self)
	return !q.Exact || c.catchUp.hasAcceptedAlone.Load()
}

// countAtRisk returns the number of durable sessions that may have messages on no other disk than that of a node.
func (c *Cluster) countAtRisk(node message.NodeID) int {
	if r, _ := c.cfg.Meta.Replica(node); r.IsExact() && c.hasReplica(node) && !c.cfg.Port.IsUp(node) && node != c.cfg.Self {
		return 0
	}
	return c.countDurableOn(node)
}

// describeCopy adds the state of a member's replica to its description.
func (c *Cluster) describeCopy(node message.NodeID, to *pb.Member) {
	r, ok := c.cfg.Meta.Replica(node)
	if !ok {
		return
	}
	switch to.CopyHolder = c.nameOf(r.Holder); {
	case r.Holder != c.cfg.Self && !c.cfg.Port.IsUp(r.Holder):
		to.CopyState = pb.CopyState_COPY_STATE_HOLDER_DOWN
	case r.Behind:
		to.CopyState = pb.CopyState_COPY_STATE_CATCHING_UP
	default:
		to.CopyState = pb.CopyState_COPY_STATE_CURRENT
	}
}
