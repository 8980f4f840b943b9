package cluster

import (
	"cmp"
	"context"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/membership"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/event"
)

// OnLink is called when a link goes up or down; see peer.Config.OnLink.
func (c *Cluster) OnLink(node message.NodeID, up bool) {
	c.Membership.Links.Record(node, up)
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
	c.Membership.Links.Report(node, up)
}

// CompareClocks compares the steady clock with those of the other members. It may be called before Run has begun.
func (c *Cluster) CompareClocks(ctx context.Context) {
	c.Membership.Links.Refresh()
	c.cfg.Port.CompareClocks(ctx)
}

func (c *Cluster) onMemberChanged(e state.MemberChanged) {
	c.Membership.Links.Refresh()
	c.cfg.Replicas.Wake()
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
		c.onContactChanged(e.New.ID)
		c.receiver.Retry() // it may have been cut off from the leader only, with the link to this node up
	}
}

// watchMembers declares members down whose link is down, while this node is the leader or the survivor of two.
func (c *Cluster) watchMembers() {
	var upSince map[incarnation]time.Time
	for leads := false; cadence.Sleep(c.ctx, 500*time.Millisecond); {
		members := c.cfg.Meta.Members()
		upSince = recordUp(upSince, members, time.Now())
		led := leads
		leads = c.cfg.Meta.Status().Leads
		if leads && !led {
			c.cfg.Events.Add(event.Event{Type: event.LeaderChanged, Member: c.cfg.Name})
		}
		for _, m := range members {
			since := unlinkedSince(c.Membership.Links.StateOf(m.ID), upSince[incarnation{m.ID, m.Incarnation}])
			switch {
			case m.ID == c.cfg.Self || !m.Up || since.IsZero():
			case c.isSurvivor():
				c.takeOverIfDown(m, since)
			case leads && time.Since(since) >= c.cfg.DownAfter:
				c.declareDown(m, since, c.cfg.Meta.NodeDown)
			}
		}
	}
}

// incarnation is a member since one of its starts.
type incarnation struct {
	node   message.NodeID
	number uint32
}

// recordUp returns when the metadata first had each member up, so that a new or restarted member gets
// DownAfter to connect.
func recordUp(before map[incarnation]time.Time, members []*state.Member, now time.Time) map[incarnation]time.Time {
	since := map[incarnation]time.Time{}
	for _, m := range members {
		if i := (incarnation{m.ID, m.Incarnation}); m.Up {
			since[i] = cmp.Or(before[i], now)
		}
	}
	return since
}

// unlinkedSince returns since when a member that is up has no link, and 0 if it has one.
func unlinkedSince(link membership.LinkState, upSince time.Time) time.Time {
	switch {
	case link.IsUp:
		return time.Time{}
	case link.Since.After(upSince):
		return link.Since
	}
	return upSince
}

func (c *Cluster) declareDown(m *state.Member, since time.Time, propose func(context.Context, message.NodeID, uint32) (uint64, error)) {
	ctx, cancel := context.WithTimeout(c.ctx, 5*time.Second)
	defer cancel()
	if _, err := propose(ctx, m.ID, m.Incarnation); err != nil {
		if c.ctx.Err() == nil {
			c.log.Warn("could not mark an unreachable node as down", "node", m.Name, "error", err)
		}
		return
	}
	c.counters.downs.Inc()
	c.log.Warn("node is down; its clean sessions have ended and its durable sessions are offline", "node", m.Name, "since", since)
}
