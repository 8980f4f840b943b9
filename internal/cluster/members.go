package cluster

import (
	"cmp"
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/event"
)

// refreshMembers sets members and identity of the cluster port from the metadata.
func (c *Cluster) refreshMembers() {
	cluster, gen, members := c.cfg.Meta.Membership()
	out := make([]peer.Member, len(members))
	for i, m := range members {
		out[i] = peer.Member{ID: m.ID, Name: m.Name, Address: m.Address}
		c.receiver.AddMember(m.Name)
	}
	if len(members) > 1 { // also if another node has joined this one
		c.newDisk.claim.Store(nil)
	}
	c.cfg.Port.SetMembers(out)
	id := c.cfg.Port.Identity() // may have a later generation than the metadata, see applyStanding
	if cluster != 0 && (id.Cluster != cluster || id.Generation.Number < gen.Number) && !c.cfg.Meta.Status().Joining {
		id.Cluster, id.Generation = cluster, gen
		c.cfg.Port.SetIdentity(id)
	}
}

func (c *Cluster) onMemberChanged(e state.MemberChanged) {
	c.refreshMembers()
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

// syncConnections compares the connections of this node with the registry, after the view was
// replaced or this node was declared down. A session that was registered without quorum gets its
// new epoch. A connection whose session has another owner or no registration is closed, so that
// the client registers again.
func (c *Cluster) syncConnections() {
	if c.cfg.Sessions.Connections() == 0 || c.cfg.Meta.Status().Merging { // mergeFormerState registers the sessions
		return
	}
	var closing errgroup.Group
	closing.SetLimit(maxClosing)
	defer closing.Wait() //nolint:errcheck // no function of the group fails
	for _, i := range c.onlineSessions() {
		s, ok := c.cfg.Meta.Session(i.ID)
		switch {
		case ok && (s.Owner != c.cfg.Self || !s.HasEpoch(i.Epoch)):
			c.cfg.Sessions.Disconnect(i.ID, session.DisconnectOptions{Reason: takenOver})
		case !ok, !s.IsConnected():
			closing.Go(func() error {
				c.cfg.Sessions.Disconnect(i.ID, unregisteredOptions(func(e message.Epoch) bool { return e == i.Epoch }))
				return nil
			})
		case s.Epoch != i.Epoch:
			c.cfg.Sessions.SetEpoch(i.ID, s.Epoch)
		}
	}
}

// maxClosing is the number of connections whose end syncConnections awaits at the same time.
const maxClosing = 256

// unregisteredOptions closes connections whose registration the cluster has ended because it could not reach this node.
func unregisteredOptions(only func(message.Epoch) bool) session.DisconnectOptions {
	return session.DisconnectOptions{Reason: packet.ImplementationSpecificError, Text: "this node was cut off from its cluster; please reconnect", Only: only}
}

// onlineSessions returns the sessions with a connection to this node.
func (c *Cluster) onlineSessions() (list []session.Info) {
	for i := range c.cfg.Sessions.Each {
		if i.State == queue.Online {
			list = append(list, i)
		}
	}
	return list
}

// watchMembers declares members down whose link is down, while this node is the leader or the survivor of two.
func (c *Cluster) watchMembers() {
	var upSince map[incarnation]time.Time
	reported := map[message.NodeID]pb.LinkProblemKind{}
	for leads := false; cadence.Sleep(c.ctx, 500*time.Millisecond); {
		members := c.cfg.Meta.Members()
		upSince = recordUp(upSince, members, time.Now())
		c.reportFailures(members, reported)
		led := leads
		if leads = c.cfg.Meta.Status().Leads; leads && !led {
			c.cfg.Events.Add(event.Event{Type: event.LeaderChanged, Member: c.cfg.Name})
		}
		for _, m := range members {
			since := unlinkedSince(c.linkTo(m.ID), upSince[incarnation{m.ID, m.Incarnation}])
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
func unlinkedSince(link linkState, upSince time.Time) time.Time {
	switch {
	case link.up:
		return time.Time{}
	case link.since.After(upSince):
		return link.since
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

// reachesAllMembers reports whether the links to all other members are up.
func (c *Cluster) reachesAllMembers() bool {
	return !slices.ContainsFunc(c.cfg.Meta.Members(), c.isUnreachable)
}

func (c *Cluster) isUnreachable(m *state.Member) bool {
	return m.ID != c.cfg.Self && !c.cfg.Port.IsUp(m.ID)
}
