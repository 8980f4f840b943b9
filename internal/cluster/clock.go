package cluster

import (
	"context"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// isExpired reports whether a session has been offline for longer than its expiry, for the cases that the timer of its owner does not
// cover. An owner that was declared down may be isolated, and still have the client.
func (c *Cluster) isExpired(s *state.Session) bool {
	canExpire := s.Durable && !s.IsConnected() && s.Absence != state.AbsenceOwnerDown && s.Expiry != message.NeverExpires
	return canExpire && c.cfg.Clock.Now().Sub(time.UnixMilli(s.OfflineSince)) > time.Duration(s.Expiry)*time.Second
}

// CompareClocks compares the steady clock with those of the other members. It may be called before Run has begun.
func (c *Cluster) CompareClocks(ctx context.Context) {
	c.refreshMembers()
	c.cfg.Port.CompareClocks(ctx)
}

// yieldClock lets a node that joins take the time of the cluster, unless that could end something of its own early. The caller has to call
// settle when the join has ended.
func (c *Cluster) yieldClock() (settle func()) {
	v, hasTimes := c.cfg.Meta.View(), c.cfg.Groups.CountWaiting() > 0
	v.Sessions(message.SessionID{}, func(*state.Session) bool {
		hasTimes = true
		return false
	})
	v.AllRetained(func(m *message.Packed) bool {
		header, _ := m.Header()
		hasTimes = hasTimes || header.Expires != 0
		return !hasTimes
	})
	if hasTimes || c.cfg.Clock == nil {
		return func() {}
	}
	c.cfg.Clock.Yield()
	return c.cfg.Clock.Confirm
}
