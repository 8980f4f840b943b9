package cluster

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// A member answers a SUBSCRIBE once every member with a lease has applied it. An isolated member
// loses its lease after a second, and detects a netsplit after netsplit_grace. Until then, and
// after the netsplit until it has caught up, a PUBLISH on it could miss a subscriber that has its
// SUBACK. So the node holds the PUBLISHes of its clients meanwhile. If only the process of the leader has ended,
// nothing is held: the other members reach each other, and no SUBSCRIBE is answered before the
// next leader has contacted them all. A voter that is merely silent may be leading behind a cut.
//
// leaseTick is the interval between two checks of the lease, calmLeaseTick the one while the lease
// lasts for longer than that.
const (
	leaseTick     = 50 * time.Millisecond
	calmLeaseTick = 300 * time.Millisecond
)

// lease is the state of the checks in this file.
type lease struct {
	// behind reports that this node has not caught up since a netsplit.
	behind  atomic.Bool
	mu      sync.Mutex // held while Sessions.HoldPublishes is called; guards merging
	merging bool       // the joined cluster does not have all sessions of this node yet
}

// holdForMerge holds all PUBLISHes while this node joins another cluster, from before it belongs
// to the cluster until the cluster has its durable sessions. Those sessions would miss the
// messages otherwise.
func (c *Cluster) holdForMerge(on bool) {
	c.lease.mu.Lock()
	defer c.lease.mu.Unlock()
	c.lease.merging = on
	if on {
		c.cfg.Sessions.HoldPublishes(true, true)
	} else {
		c.lease.behind.Store(true) // the next check of watchLease resumes them
	}
}

// watchLease holds the PUBLISHes of clients while this node may lack subscriptions.
func (c *Cluster) watchLease() {
	defer c.cfg.Sessions.HoldPublishes(false, false)
	for held := false; ; {
		if held || c.lease.behind.Load() || !c.hasLease() {
			c.lease.mu.Lock()
			if held = c.updateStale(held); !c.lease.merging {
				c.cfg.Sessions.HoldPublishes(held, false)
			}
			c.lease.mu.Unlock()
		}
		wait := leaseTick
		if !held && c.cfg.Meta.HasLeaseFor(calmLeaseTick+2*leaseTick) { // what was granted holds even if the leader fails now
			wait = calmLeaseTick
		}
		if !cadence.Sleep(c.ctx, wait) {
			return
		}
	}
}

// hasLease reports whether the leader waits for this node at least until the next check.
func (c *Cluster) hasLease() bool { return c.cfg.Meta.HasLeaseFor(2 * leaseTick) }

// updateStale reports whether this node may lack subscriptions that other members have
// acknowledged. Once stale, it stays so until it has a lease again.
func (c *Cluster) updateStale(already bool) bool {
	st := c.cfg.Meta.Status()
	switch {
	case !st.NetsplitSince.IsZero(): // allow_publish_during_netsplit decides as soon as the router has noticed
		return already && time.Since(st.NetsplitSince) < leaseTick
	case c.hasLease():
		c.lease.behind.Store(false)
		return false
	}
	isReached := func(id message.NodeID) bool { return !c.cfg.Port.IsSilent(id) }
	mayLeadUnseen := func(id message.NodeID) bool { return id != c.cfg.Self && !isReached(id) && !c.cfg.Port.IsRefusing(id) }
	return already || c.lease.behind.Load() || !c.node.HasMajority(st.Voters, isReached) || slices.ContainsFunc(st.Voters, mayLeadUnseen)
}
