package cluster

import (
	"cmp"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// A takeover begins when the metadata says that a member is down. Sessions, shared groups and bridges all follow that one
// change. Normally the leader makes it. The survivor of two members has no leader, so it makes the change in its own view.

// isSurvivor reports whether this node is one of two members, and has given up the search for a leader.
func (c *Cluster) isSurvivor() bool {
	return len(c.cfg.Meta.Members()) == 2 && !c.cfg.Meta.Status().NetsplitSince.IsZero() && !c.cfg.Meta.HasLegacyLevel() && !c.cfg.Meta.IsGivenUp() &&
		!c.catchUp.isAside.Load()
}

// takeOverIfDown declares the other of two members down if its process has ended. A member that is only silent may be cut
// off and serve its clients, so a takeover would deliver its messages twice. It gets ReassignAfter to return.
func (c *Cluster) takeOverIfDown(m *state.Member, unlinkedSince time.Time) {
	isOverdue := c.cfg.RegistersAlone() && time.Since(unlinkedSince) >= c.cfg.ReassignAfter() && !c.cfg.Port.IsHeard(m.ID)
	if !c.hasEnded(m.ID) && !isOverdue {
		return
	}
	if c.cfg.RegistersAlone() {
		c.cfg.StandIns.Fence(m.ID)
	}
	c.declareDown(m, unlinkedSince, c.cfg.Meta.NodeDownHere)
}

// outage is the record of a member that is down.
type outage struct {
	since time.Time
	// members are the durable sessions in shared groups that the node still owns. They are valid if isListed is set.
	members               []*state.Session
	isListed, hasMovedAll bool
}

// adoptSessions moves the sessions of a member that is down to other members. It acts on the leader or the survivor.
func (c *Cluster) adoptSessions() {
	outages := map[incarnation]*outage{}
	for cadence.Sleep(c.ctx, failoverInterval) {
		present := map[incarnation]*outage{}
		for _, m := range c.cfg.Meta.Members() {
			if key := (incarnation{m.ID, m.Incarnation}); !m.Up {
				present[key] = cmp.Or(outages[key], &outage{since: time.Now()})
				c.takeOverJobs(m, present[key])
				c.adoptFrom(m, present[key])
			}
		}
		outages = present
	}
}

// adoptFrom moves the members of shared groups at once, so that the rest of the group gets their messages. All other
// sessions move after ReassignAfter, which ends the spooling and puts their messages on two disks again. Moving them
// earlier would move a whole store at every reboot. A survivor has no second disk, so it takes only the backlogs for which
// a member is online.
func (c *Cluster) adoptFrom(m *state.Member, o *outage) {
	if o.hasMovedAll || c.cfg.Port.IsUp(m.ID) || !c.hasReplica(m.ID) {
		return
	}
	switch leads := c.cfg.Meta.Status().Leads; {
	case c.isSurvivor():
		wanted := slices.DeleteFunc(c.listGroupMembers(m, o), func(s *state.Session) bool { return !c.hasOnlinePartner(s.ID) })
		if len(wanted) > 0 && c.cfg.RegistersAlone() && c.cfg.StandIns.Fence(m.ID) {
			c.moveFromDown(m, wanted)
		}
	case leads && time.Since(o.since) >= c.cfg.ReassignAfter():
		o.hasMovedAll = c.moveFromDown(m, c.node.FindSessions(func(s *state.Session) bool { return s.Owner == m.ID && s.Durable }))
	case leads:
		// A node that may go on alone may only be cut off, and still serve the clients that were connected.
		replica, _ := c.cfg.Meta.Replica(m.ID)
		mayServe := replica.MayGoAlone && !c.hasEnded(m.ID)
		c.moveFromDown(m, slices.DeleteFunc(c.listGroupMembers(m, o), func(s *state.Session) bool { return mayServe && s.Absence == state.AbsenceOwnerDown }))
	}
}

// listGroupMembers returns a copy of o.members. Only its first call reads all sessions.
func (c *Cluster) listGroupMembers(m *state.Member, o *outage) []*state.Session {
	if !o.isListed {
		v := c.cfg.Meta.View()
		o.isListed, o.members = true, c.node.FindSessions(func(s *state.Session) bool {
			return s.Owner == m.ID && s.Durable && slices.ContainsFunc(v.Subscriptions(s.ID), isShared)
		})
	}
	o.members = slices.DeleteFunc(o.members, func(s *state.Session) bool {
		now, ok := c.cfg.Meta.Session(s.ID)
		return !ok || now.Owner != m.ID
	})
	return slices.Clone(o.members)
}

func isShared(s message.Subscription) bool { return topic.IsShared(s.Filter) }

// hasOnlinePartner reports whether another member of one of a session's shared groups is online.
func (c *Cluster) hasOnlinePartner(id message.SessionID) bool {
	return slices.ContainsFunc(c.cfg.Meta.Subscriptions(id), func(s message.Subscription) bool {
		group, filter, ok := topic.SplitShare(s.Filter)
		return ok && c.cfg.Groups.HasOtherOnline(id, group, filter)
	})
}

// moveFromDown reports whether all sessions have moved.
func (c *Cluster) moveFromDown(m *state.Member, sessions []*state.Session) bool {
	if len(sessions) > 0 {
		c.log.Warn("moving sessions of a node that is down to other nodes", "node", m.Name, "sessions", len(sessions))
	}
	err := c.mover.MoveOffline(c.ctx, sessions)
	if err != nil && c.ctx.Err() == nil {
		c.log.Warn("could not move all sessions of a node that is down; retrying", "node", m.Name, "error", err)
	}
	return err == nil
}
