package failover

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
	"github.com/mqadmin/mqadmin/internal/cluster/handover"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// This file says what other packages can expect of a member and of its replica: for which nodes the groups with the policy by_topic
// wait, for how long the order of messages waits, and whether a replica can be used.

// takeoverPatience is how long after reassign_after the groups with the policy by_topic still wait for a takeover that keeps failing.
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

// describeAbsent decides whether by_topic groups still wait for a member without a link, which may have older jobs of any topic.
func (f *Failover) describeAbsent(m *state.Member) group.Peer {
	r, hasRecord := f.cfg.Meta.Replica(m.ID)
	p := group.Peer{Node: m.ID, Name: m.Name, State: group.Awaited, MayBeServing: r.MayGoAlone && !f.cfg.Port.StateOf(m.ID).HasEnded()}
	p.IsReleased = f.isReleased(m.ID)
	role := f.findRole()
	var isGivenUp bool
	switch {
	case f.expectsTakeoverOf(m, role): // the holder will grant the topics in its place, so waiting keeps the order
		isWaived := f.contacts.findWaiver(m.ID) == takeoverWaived
		isGivenUp = f.isOverdue(m.ID) && (isWaived || f.hasWaited(m.ID, f.cfg.Settings.ReassignAfter()+takeoverPatience))
	case role == phase.Bystander && hasRecord: // its own role may be about to change
		isGivenUp = r.MayGoAlone && f.isOverdue(m.ID)
	default: // nobody will answer for it, so only its own return could keep the order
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

// AwaitsQueue implements group.Failover. It is true while the node still owns the session, or is a source whose queue can still be
// fetched.
func (f *Failover) AwaitsQueue(id message.SessionID, from message.NodeID) bool {
	s, ok := f.cfg.Meta.Session(id)
	return ok && (s.Owner == from || slices.ContainsFunc(s.Sources, func(src state.Source) bool { return src.Node == from && f.isAwaited(src) }))
}

// IsAccounted implements handover.Failover. It reports whether work no longer has to wait for a node, because the node was removed or has
// the verdict phase.Accounted.
func (f *Failover) IsAccounted(node message.NodeID) bool {
	return !f.cfg.Meta.IsMember(node) || f.contacts.findVerdict(node) == phase.Accounted
}

// IsExpected reports whether a node can answer, or will soon either answer or be taken over.
func (f *Failover) IsExpected(node message.NodeID) bool {
	state := f.cfg.Port.StateOf(node)
	if !state.IsOutOfReach() {
		return true
	}
	if state.IsWrittenOff() || !f.cfg.Meta.IsMember(node) {
		return false
	}
	isInNetsplit := !f.cfg.Meta.Status().NetsplitSince.IsZero()
	if state.HasEnded() { // only its replica can answer, and only if some node may take it over
		_, canBeRead := f.FindHolder(node)
		return canBeRead && (!isInNetsplit || f.findRole() == phase.Survivor)
	}
	if r, ok := f.cfg.Meta.Replica(node); ok && !r.MayGoAlone { // the majority will declare one end of the link down
		return true
	}
	// It may be serving behind a cut, for any length of time. Only a short interruption is worth the wait.
	return !isInNetsplit && !f.hasWaited(node, f.cfg.Grace)
}

// FindHolder returns the member that has a usable replica of a node, if this node can reach it.
func (f *Failover) FindHolder(node message.NodeID) (message.NodeID, bool) {
	r, ok := handover.FindReplica(f.cfg.Meta, node)
	return r.Holder, ok && f.cfg.IsRunning(r.Holder)
}

// MayTakeOver reports whether the replica of a member without a link may be taken over because a subscriber waits for that member's
// messages. The decision is the same as if a shared group had workers.
func (f *Failover) MayTakeOver(node message.NodeID) bool {
	m, isMember := f.cfg.Meta.Member(node)
	if !isMember || !f.Phase().ServesClients() {
		return false
	}
	r, _ := f.cfg.Meta.Replica(node)
	facts := (&outage{Failover: f, node: node}).describe(m, r)
	facts.HasWorkers = true
	return facts.ChooseTakeover() != phase.NoTakeover
}

// CountYield counts the decision to send messages without the older ones that a node may have.
func (f *Failover) CountYield(node message.NodeID) {
	state := f.cfg.Port.StateOf(node)
	if state.IsOutOfReach() && !state.HasEnded() && f.cfg.Meta.IsMember(node) && f.cfg.Settings.RegistersAlone() {
		f.yields.Count(metrics.DisorderSplitBrain)
	} else {
		f.yields.Count(metrics.DisorderNodeMissing)
	}
}

// HasReplica reports whether the messages of a node can be fetched from a replica whose holder is running.
func (f *Failover) HasReplica(node message.NodeID) bool {
	_, ok := f.FindHolder(node)
	return ok
}

// isBeingEmptied reports whether a node was removed, and no member has inherited the records in its replica yet.
func (f *Failover) isBeingEmptied(node message.NodeID) bool {
	return !f.cfg.Meta.IsMember(node) && f.HasReplica(node)
}

// isEmptyingReplica is isBeingEmptied for a replica on this node.
func (f *Failover) isEmptyingReplica(node message.NodeID) bool {
	r, _ := f.cfg.Meta.Replica(node)
	return r.Holder == f.cfg.Self && f.isBeingEmptied(node)
}

// CountAtRisk returns the number of durable sessions that may have messages on no other disk than that of a node.
func (f *Failover) CountAtRisk(node message.NodeID) int {
	r, _ := f.cfg.Meta.Replica(node)
	if r.IsExact() && f.HasReplica(node) && !f.cfg.IsRunning(node) {
		return 0
	}
	return f.cfg.CountDurableOn(node)
}

// DescribeCopy adds the state of a member's replica to its description.
func (f *Failover) DescribeCopy(node message.NodeID, to *pb.Member) {
	r, ok := f.cfg.Meta.Replica(node)
	if !ok {
		return
	}
	to.CopyHolder = f.cfg.NameOf(r.Holder)
	switch {
	case !f.cfg.IsRunning(r.Holder):
		to.CopyState = pb.CopyState_COPY_STATE_HOLDER_DOWN
	case r.Behind:
		to.CopyState = pb.CopyState_COPY_STATE_CATCHING_UP
	default:
		to.CopyState = pb.CopyState_COPY_STATE_CURRENT
		to.CopyStale = r.Holder == f.cfg.Self && !f.cfg.IsRunning(node) && f.cfg.StandIns.IsStale(node)
	}
	canTakeOver := f.cfg.Settings.RegistersAlone() || len(f.cfg.Meta.Members()) > 2
	if to.GetCopyStale() && canTakeOver {
		to.CopyUsableAt = timestamppb.New(f.findOverdueTime(node))
	}
}
