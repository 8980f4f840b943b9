package cluster

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// publishPauser pauses the PUBLISHes of clients while this node may lack subscriptions.
//
// A member answers a SUBSCRIBE once every member with a lease has applied it. An isolated member
// loses its lease after a second, and detects a netsplit after netsplit_grace. Until then, and
// after the netsplit until it has caught up, a PUBLISH on it could miss a subscriber that has its
// SUBACK. If only the process of the leader has ended, nothing is paused: the other members reach each
// other, and no SUBSCRIBE is answered before the next leader has contacted them all. A voter that is merely
// silent may be leading behind a cut.
type publishPauser struct {
	node     *local.Node
	sessions Sessions
	// isBehind reports that this node has not caught up since a netsplit or a join.
	isBehind atomic.Bool

	mu        sync.Mutex // locked while Sessions.PausePublishes is called; guards isMerging
	isMerging bool       // the joined cluster does not have all sessions of this node yet
}

// leaseTick is the interval between two checks of the lease, calmLeaseTick the one while the lease
// lasts for longer than that.
const (
	leaseTick     = 50 * time.Millisecond
	calmLeaseTick = 300 * time.Millisecond
)

// PauseForMerge pauses all PUBLISHes while this node joins another cluster, from before it belongs
// to the cluster until the cluster has its durable sessions. Those sessions would miss the
// messages otherwise.
func (p *publishPauser) PauseForMerge(isMerging bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isMerging = isMerging
	if isMerging {
		p.sessions.PausePublishes(true, true)
	} else {
		p.isBehind.Store(true) // the next check of watchLease resumes them
	}
}

// onQuorumChanged reports whether the node has found a leader, and has yet to catch up with it.
func (p *publishPauser) onQuorumChanged(hasQuorum bool) (isCatchingUp bool) {
	if !hasQuorum {
		p.isBehind.Store(true)
		return false
	}
	if !p.isBehind.Load() {
		return false
	}
	p.sessions.PausePublishes(true, false) // before the router accepts messages again
	return true
}

// watchLease pauses and resumes the PUBLISHes until the node stops.
func (p *publishPauser) watchLease() {
	defer p.sessions.PausePublishes(false, false)
	isPaused := false
	for {
		if isPaused || p.isBehind.Load() || !p.hasLease() {
			p.mu.Lock()
			isPaused = p.updateStale(isPaused)
			if !p.isMerging {
				p.sessions.PausePublishes(isPaused, false)
			}
			p.mu.Unlock()
		}
		wait := leaseTick
		if !isPaused && p.node.Meta.HasLeaseFor(calmLeaseTick+2*leaseTick) { // what was granted holds even if the leader fails now
			wait = calmLeaseTick
		}
		if !cadence.Sleep(p.node.Context(), wait) {
			return
		}
	}
}

// hasLease reports whether the leader waits for this node at least until the next check.
func (p *publishPauser) hasLease() bool { return p.node.Meta.HasLeaseFor(2 * leaseTick) }

// updateStale reports whether this node may lack subscriptions that other members have
// acknowledged. Once stale, it stays so until it has a lease again.
func (p *publishPauser) updateStale(wasStale bool) (isStale bool) {
	st := p.node.Meta.Status()
	switch {
	case !st.NetsplitSince.IsZero(): // allow_publish_during_netsplit decides as soon as the router has noticed
		return wasStale && time.Since(st.NetsplitSince) < leaseTick
	case p.hasLease():
		p.isBehind.Store(false)
		return false
	}
	isReached := func(id message.NodeID) bool { return p.node.Port.StateOf(id).IsAnswering() }
	mayLeadUnseen := func(id message.NodeID) bool {
		return id != p.node.Self && !isReached(id) && !p.node.Port.IsRefusing(id)
	}
	return wasStale || p.isBehind.Load() || !p.node.HasMajority(st.Voters, isReached) || slices.ContainsFunc(st.Voters, mayLeadUnseen)
}
