package cluster

import (
	"context"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/event"
)

// OnLink is called when a link goes up or down; see peer.Config.OnLink.
func (c *Cluster) OnLink(node message.NodeID, up bool) {
	c.Membership.Links.Record(node, up)
	c.Failover.OnLink(node, up)
	c.cfg.Meta.OnLinkChange(node, up)
	if _, hasReplica := c.cfg.Meta.Replica(node); up || hasReplica {
		c.receiver.Retry()
	}
	c.gaps.OnLink(node)
	c.cfg.Outboxes.OnLink(node)
	c.cfg.Groups.OnLink()
	if r, _ := c.cfg.Meta.Replica(c.cfg.Self); up && r.Holder == node {
		c.Failover.OnHolderLinked()
	}
	c.Membership.Links.Report(node, up)
}

// OnUnheard is peer.Config.OnUnheard. The outboxes of that node cannot reach this one, although the opposite link may work.
func (c *Cluster) OnUnheard(node message.NodeID) { c.gaps.OnLink(node) }

// CompareClocks compares the steady clock with those of the other members. It may be called before Run has begun.
func (c *Cluster) CompareClocks(ctx context.Context) {
	c.Membership.Links.Refresh()
	c.cfg.Port.CompareClocks(ctx)
}

func (c *Cluster) onMemberChanged(e state.MemberChanged) {
	c.Membership.Links.Refresh()
	leads := c.cfg.Meta.Status().Leads // adds the events, so that there is one of each
	switch {
	case e.New == nil:
		if leads {
			c.cfg.Events.Add(event.Event{Type: event.MemberLeft, Member: e.Old.Name})
		}
		if e.Old.ID != c.cfg.Self {
			c.receiver.RemoveMember(e.Old.Name)
		}
	case e.Old == nil && e.New.ID != c.cfg.Self:
		if leads {
			c.cfg.Events.Add(event.Event{Type: event.MemberJoined, Member: e.New.Name, Address: e.New.Address})
		}
		c.receiver.FetchFrom(e.New.ID) // a former member may still hold messages
	case e.Old != nil && e.New.ID == c.cfg.Self && e.New.Up && e.Old.Incarnation != e.New.Incarnation:
		c.cfg.Router.AnnounceAgain()
		c.syncConnections()
	case e.Old != nil && !e.Old.Up && e.New.Up:
		c.receiver.Retry() // it may have been cut off from the leader only, with the link to this node up
	}
}

// reportLeadership adds the event of a new leader on that node only, so that there is one.
func (c *Cluster) reportLeadership() {
	if c.cfg.Meta.Status().Leads {
		c.cfg.Events.Add(event.Event{Type: event.LeaderChanged, Member: c.cfg.Name})
	}
}
