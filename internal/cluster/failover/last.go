package failover

import (
	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// IsLastNode reports whether this node is the survivor of two, and no longer waits for the other one before it deletes expired data.
// It stops waiting when it sees that node end, and otherwise after reassign_after. An operator cannot shorten that, because no work waits.
func (f *Failover) IsLastNode() bool {
	partner, ok := f.findLostPartner()
	return ok && (f.hasSeenEnd(partner) || f.hasTimedOut(partner))
}

// IsOnlyRunningNode is IsLastNode if the other node cannot have clients behind a cut.
func (f *Failover) IsOnlyRunningNode() bool {
	partner, ok := f.findLostPartner()
	return ok && f.hasSeenEnd(partner)
}

// findLostPartner returns the other node if this one is the survivor of two, and has declared it down.
func (f *Failover) findLostPartner() (message.NodeID, bool) {
	if f.Phase() != phase.Alone || !f.IsSurvivor() {
		return 0, false
	}
	for _, m := range f.cfg.Meta.Members() {
		if m.ID != f.cfg.Self {
			return m.ID, !m.Up
		}
	}
	return 0, false
}

// hasSeenEnd reports whether a member has ended. One that ended before this process began may have served clients alone, so it gets
// reassign_after to return with their sessions.
func (f *Failover) hasSeenEnd(node message.NodeID) bool {
	_, hadLink := f.contacts.linked.Load(node)
	return f.cfg.Port.StateOf(node).HasEnded() && (hadLink || f.hasTimedOut(node))
}
