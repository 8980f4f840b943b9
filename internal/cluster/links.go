package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/event"
)

// links holds the state of the link to each member, and since when.
type links struct {
	mu     sync.Mutex
	states map[message.NodeID]linkState
	// settling has the links whose changes are not reported yet, because one of the two nodes is joining.
	settling map[message.NodeID]bool
}

type linkState struct {
	up    bool
	since time.Time
}

// OnLink is called when a link goes up or down; see peer.Config.OnLink.
func (c *Cluster) OnLink(node message.NodeID, up bool) {
	c.links.mu.Lock()
	c.links.states[node] = linkState{up: up, since: time.Now()}
	c.links.mu.Unlock()
	if up {
		c.stopping.Delete(node)
	}
	c.onContactChanged(node)
	c.cfg.Meta.OnLinkChange(node, up)
	c.cfg.Replicas.Wake()
	if _, hasReplica := c.cfg.Meta.Replica(node); up || hasReplica {
		c.receiver.Retry()
	}
	c.cfg.Outboxes.OnLink(node)
	c.cfg.Groups.OnLink()
	if r, _ := c.cfg.Meta.Replica(c.cfg.Self); up && r.Holder == node {
		c.HoldJobs()
	}
	if !c.deferReport(node) {
		c.reportLink(c.node.NameOf(node), up)
	}
}

// settleTime is how long after a join the links of the new member may still be reconnecting.
const settleTime = time.Second

// deferReport reports whether a change of a link belongs to a join. A node takes a new incarnation while it joins, which
// closes its links. Operators would take that for an outage, so only the state after the join is reported.
func (c *Cluster) deferReport(node message.NodeID) bool {
	isJoining := c.isJoining(node)
	c.links.mu.Lock()
	wasSettling := c.links.settling[node]
	if isJoining {
		c.links.settling[node] = true
	}
	c.links.mu.Unlock()
	if isJoining && !wasSettling {
		c.node.Go(func() { c.reportAfterJoin(node) })
	}
	return isJoining || wasSettling
}

// isJoining reports whether this node or the other one is joining the cluster.
func (c *Cluster) isJoining(node message.NodeID) bool {
	m, ok := c.cfg.Meta.Member(node)
	return ok && m.Joining || c.cfg.Meta.Status().Joining
}

// reportAfterJoin reports the state of a link when the join has ended or timed out.
func (c *Cluster) reportAfterJoin(node message.NodeID) {
	ctx, cancel := context.WithTimeout(c.ctx, c.cfg.JoinTimeout)
	defer cancel()
	cadence.Await(ctx, settleTime/10, func() bool { return !c.isJoining(node) })
	if !cadence.Pause(c.ctx, settleTime) {
		return
	}
	m, isMember := c.cfg.Meta.Member(node) // the join may have failed
	c.links.mu.Lock()
	defer c.links.mu.Unlock() // a later change is reported after this one
	delete(c.links.settling, node)
	if isMember {
		c.reportLink(m.Name, c.links.states[node].up)
	}
}

// reportLink writes the state of a link to the log and to the events.
func (c *Cluster) reportLink(name string, up bool) {
	if up {
		c.log.Info("link is up", "node", name)
		c.cfg.Events.Add(event.Event{Type: event.MemberReached, Member: name})
		return
	}
	c.log.Warn("link is down", "node", name)
	c.cfg.Events.Add(event.Event{Type: event.MemberLost, Member: name, Reason: "the link is down"})
}

func (c *Cluster) linkTo(node message.NodeID) linkState {
	c.links.mu.Lock()
	defer c.links.mu.Unlock()
	return c.links.states[node]
}
