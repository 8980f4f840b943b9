package cluster

import (
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

const (
	// expiryInterval is the time between two removals of expired data by the leader. Clients never
	// receive expired data, so a delay only costs memory.
	expiryInterval = time.Minute
	// maxRemovals is the number of concurrent removals, which share entries of the metadata log.
	maxRemovals = 256
)

// ExpireSession implements queue.Cluster. The metadata orders the deletion with the registrations of all nodes, so a client that
// connects at the same time gets either its whole session or a new one.
func (c *Cluster) ExpireSession(id message.SessionID, epoch message.Epoch) (subs []message.Subscription, hasEnded bool) {
	if !c.Failover.KnowsAllRegistrations() && !c.Failover.IsLastNode() || c.Failover.AwaitsCluster() {
		return nil, false
	}
	s, ok := c.cfg.Meta.Session(id)
	if !ok {
		return nil, true
	}
	// A client can give up between its registration and the opening of the queue, which then has an older epoch.
	isStillValid := s.IsConnected() || s.Expiry != message.NeverExpires && !c.isPastExpiry(s)
	if s.Owner != c.cfg.Self || !s.HasEpoch(epoch) && isStillValid {
		return nil, false
	}
	if c.receiver.ExpectsMessages(s) { // in the middle of a move, both nodes would end the same jobs
		return nil, false
	}
	subs = c.cfg.Meta.Subscriptions(id)
	err := c.cfg.Meta.ExpireSession(c.ctx, id, s.Epoch)
	if err != nil && !isSessionGone(err) && c.ctx.Err() == nil {
		c.log.Warn("an expired session could not be removed from the cluster; retrying", "client", id.String(), "error", err)
	}
	return subs, err == nil
}

// removeExpired removes expired sessions and retained messages while this node is the leader, or the last of two. On every
// node it also repeats the cleanup of sessions that an event may have missed.
func (c *Cluster) removeExpired() {
	for cadence.Sleep(c.ctx, expiryInterval) {
		c.ending.Prune(c.cfg.Meta.Session)
		c.Membership.Remover.ReassignUnowned()
		leads := c.cfg.Meta.Status().Leads
		if !leads && !c.Failover.IsLastNode() {
			continue
		}
		var g errgroup.Group
		g.SetLimit(maxRemovals)
		v, now := c.cfg.Meta.View(), c.cfg.Clock.Now()
		v.AllRetained(func(m *message.Packed) bool {
			if m.Expired(now.UnixMilli()) {
				g.Go(func() error { return c.cfg.Meta.ExpireRetained(c.ctx, m.Mountpoint(), m.Topic(), now) })
			}
			return c.ctx.Err() == nil
		})
		c.removeExpiredSessions(v, &g)
		if leads {
			g.Go(func() error { return c.cfg.Bans.RemoveExpired(c.ctx, time.Now()) })
		}
		if err := g.Wait(); err != nil && c.ctx.Err() == nil {
			c.log.Warn("could not delete all expired sessions and expired retained messages from the cluster; retrying", "error", err)
		}
	}
}

// removeExpiredSessions deletes expired sessions of nodes that are down; a running node does so
// itself. It only deletes sessions whose client had disconnected before: an isolated node may
// still have a connection to the other clients, whose sessions have not expired. A majority moves those
// sessions to running nodes. The last of two does not, so it deletes them too if it has seen their node end.
func (c *Cluster) removeExpiredSessions(v *state.View, g *errgroup.Group) {
	isDown := func(m *state.Member) bool { return !m.Up }
	if !slices.ContainsFunc(v.Members(), isDown) {
		return
	}
	hasOwnerEnded := c.Failover.IsOnlyRunningNode()
	v.Sessions(message.SessionID{}, func(s *state.Session) bool {
		hasDisconnected := s.Absence == state.AbsenceEnded || hasOwnerEnded
		if m, ok := v.Member(s.Owner); ok && isDown(m) && hasDisconnected && c.isPastExpiry(s) {
			g.Go(func() error {
				if err := c.cfg.Meta.ExpireSession(c.ctx, s.ID, s.Epoch); !isSessionGone(err) {
					return err
				}
				return nil
			})
		}
		return c.ctx.Err() == nil
	})
}

// isExpired reports whether a session has been offline for longer than its expiry, for the cases that the timer of its owner does not
// cover. An owner that was declared down may be isolated, and still have the client.
func (c *Cluster) isExpired(s *state.Session) bool {
	return s.Absence != state.AbsenceOwnerDown && c.isPastExpiry(s)
}

func (c *Cluster) isPastExpiry(s *state.Session) bool {
	canExpire := s.Durable && !s.IsConnected() && s.Expiry != message.NeverExpires
	return canExpire && c.cfg.Clock.Now().Sub(time.UnixMilli(s.OfflineSince)) > time.Duration(s.Expiry)*time.Second
}
