package failover

import (
	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
	"github.com/mqadmin/mqadmin/internal/cluster/handover"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/disorder"
)

// This file says for how long the order of messages waits for another node.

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
	if state.HasEnded() {
		_, canBeRead := f.FindHolder(node)
		return canBeRead && (!isInNetsplit || f.findRole() == phase.Survivor)
	}
	if r, ok := f.cfg.Meta.Replica(node); ok && !r.MayGoAlone { // the majority will declare one end of the link down
		return true
	}
	return !isInNetsplit && !f.hasWaited(node, f.cfg.Grace)
}

// FindHolder returns the member that has a usable replica of a node, if this node can reach it.
func (f *Failover) FindHolder(node message.NodeID) (message.NodeID, bool) {
	r, ok := handover.FindReplica(f.cfg.Meta, node)
	return r.Holder, ok && f.cfg.IsRunning(r.Holder)
}

// MayTakeOver reports whether a subscriber that waits for a member without a link justifies a takeover. It counts as a worker does.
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
		f.yields.Count(disorder.SplitBrain)
	} else {
		f.yields.Count(disorder.NodeMissing)
	}
}
