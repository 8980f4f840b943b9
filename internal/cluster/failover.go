package cluster

import (
	"cmp"
	"context"
	"slices"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/handover"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// This file keeps the sessions of a node that is down in service when its message store has a replica. A client that
// reconnects needs none of it, because its new owner fetches the queue by itself.

// Replicas maintains the replica of this node's message store. Implemented by replica.Owner.
type Replicas interface {
	// Wake reports that a link has changed.
	Wake()
	// AwaitChecked returns when the store is not suspected of being outdated.
	AwaitChecked(ctx context.Context) error
	// Release gives up the replica before this node leaves. resume undoes that.
	Release(ctx context.Context) (resume func(), err error)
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

// outage is the leader's record of a member that is down.
type outage struct {
	since time.Time
	// hasMovedGroups and hasMovedAll report the steps of adoptSessions that are done.
	hasMovedGroups, hasMovedAll bool
}

// adoptSessions moves, on the leader, the sessions of a member that is down to other members. Members of shared groups move
// at once, so that the rest of the group gets their messages. All others move after ReassignAfter, which ends the spooling and
// puts their messages on two disks again. Moving them earlier would move a whole store at every reboot.
func (c *Cluster) adoptSessions() {
	outages := map[incarnation]*outage{}
	for cadence.Sleep(c.ctx, failoverInterval) {
		present := map[incarnation]*outage{}
		for _, m := range c.cfg.Meta.Members() {
			if key := (incarnation{m.ID, m.Incarnation}); !m.Up {
				present[key] = cmp.Or(outages[key], &outage{since: time.Now()})
				c.adoptFrom(m, present[key])
			}
		}
		outages = present
	}
}

func (c *Cluster) adoptFrom(m *state.Member, o *outage) {
	replica, ok := handover.FindReplica(c.cfg.Meta, m.ID)
	isDue := time.Since(o.since) >= c.cfg.ReassignAfter()
	if !ok || o.hasMovedAll || o.hasMovedGroups && !isDue || !c.cfg.Meta.Status().Leads ||
		c.cfg.Port.IsUp(m.ID) || replica.Holder != c.cfg.Self && !c.cfg.Port.IsUp(replica.Holder) {
		return
	}
	v := c.cfg.Meta.View()
	sessions := findSessions(v, func(s *state.Session) bool {
		// A node that may go on alone may only be cut off, and still serve the clients that were connected.
		mayBeServed := replica.MayGoAlone && s.Absence == state.AbsenceOwnerDown
		return s.Owner == m.ID && s.Durable && (isDue || !mayBeServed && slices.ContainsFunc(v.Subscriptions(s.ID), isShared))
	})
	if len(sessions) > 0 {
		c.log.Warn("moving sessions of a node that is down to other nodes", "node", m.Name, "sessions", len(sessions))
	}
	if err := c.reassignSessions(c.ctx, sessions, emptyMoves, time.Minute, func(*pb.LeaveProgress) {}); err != nil {
		if c.ctx.Err() == nil {
			c.log.Warn("could not move all sessions of a node that is down; retrying", "node", m.Name, "error", err)
		}
		return
	}
	o.hasMovedGroups, o.hasMovedAll = true, isDue
}

func isShared(s message.Subscription) bool { return topic.IsShared(s.Filter) }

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
