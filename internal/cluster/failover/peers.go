package failover

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file says for which nodes the groups with the policy by_topic wait.

// takeoverPatience is how long after reassign_after they wait for a takeover that keeps failing.
const takeoverPatience = 5 * time.Minute

// ListPeers implements group.Failover.
func (f *Failover) ListPeers() (peers []group.Peer) {
	for _, m := range f.cfg.Meta.DataNodes() {
		switch {
		case m.ID == f.cfg.Self:
		case f.cfg.Port.IsUp(m.ID):
			peers = append(peers, group.Peer{Node: m.ID, State: group.Linked})
		case !m.Joining:
			peers = append(peers, f.describeAbsent(m))
		}
	}
	for _, r := range f.cfg.Meta.Replicas() {
		if r.Node != f.cfg.Self && f.isBeingEmptied(r.Node) {
			p := f.describeAbsent(&state.Member{ID: r.Node, Name: r.Node.String()})
			p.MayBeServing = false
			peers = append(peers, p)
		}
	}
	return peers
}

func (f *Failover) describeAbsent(m *state.Member) group.Peer {
	r, hasRecord := f.cfg.Meta.Replica(m.ID)
	p := group.Peer{Node: m.ID, Name: m.Name, State: group.Awaited, MayBeServing: r.MayGoAlone && !f.cfg.Port.StateOf(m.ID).HasEnded()}
	role := f.findRole()
	var isGivenUp bool
	switch {
	case f.expectsTakeoverOf(m, role):
		isWaived := f.contacts.findWaiver(m.ID) == takeoverWaived
		isGivenUp = f.isOverdue(m.ID) && (isWaived || f.hasWaited(m.ID, f.cfg.Settings.ReassignAfter()+takeoverPatience))
	case role == phase.Bystander && hasRecord: // its own role may be about to change
		isGivenUp = r.MayGoAlone && f.isOverdue(m.ID)
	default:
		isGivenUp = !m.Up && !f.mayBeStarting(m.ID) || f.isOverdue(m.ID)
	}
	if isGivenUp {
		p.State = group.GivenUp
	}
	return p
}

// expectsTakeoverOf reports whether a holder is going to answer for a member without a link.
func (f *Failover) expectsTakeoverOf(m *state.Member, role phase.Role) bool {
	isDownForMajority := !m.Up && (role == phase.Leader || role == phase.Follower)
	return f.HasReplica(m.ID) && (role == phase.Survivor || isDownForMajority)
}

// AwaitsQueue implements group.Failover.
func (f *Failover) AwaitsQueue(id message.SessionID, from message.NodeID) bool {
	s, ok := f.cfg.Meta.Session(id)
	return ok && (s.Owner == from || slices.ContainsFunc(s.Sources, func(src state.Source) bool { return src.Node == from && f.isAwaited(src) }))
}
