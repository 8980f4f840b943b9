package meta

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
)

// planTrims plans the deletion of tombstones that every member has applied, if no member has late
// commands: no older change can then arrive. While a member is unreachable, it plans only the
// deletion of the oldest above Config.MaxTombstones.
func (l *leadership) planTrims() {
	s := l.store
	last := s.indexes.applied.load()
	allApplied := s.proposer.status().late == 0
	l.mu.Lock()
	for _, pr := range l.progress {
		allApplied = allApplied && pr.reported && pr.requested && pr.lateCommands == 0 && pr.validUntil.After(time.Now())
		last = min(last, pr.applied)
	}
	l.mu.Unlock()
	st := s.committed()
	for _, r := range st.Replicas() { // the copy of a removed node may offer messages for ended sessions, which a new session would accept
		_, isMember := st.Member(r.Node)
		allApplied = allApplied && isMember
	}
	last = l.delayTrim(last, allApplied)
	count := st.CountTombstones()
	surplus := count - s.cfg.MaxTombstones
	isDelayed := allApplied && last == 0
	mustKeepAll := !allApplied && surplus <= 0
	if count == 0 || isDelayed || mustKeepAll {
		return
	}
	if !allApplied {
		surplus += s.cfg.MaxTombstones / 10 // more than needed, so that it does not happen at each call
		last = st.IndexOfOldestTombstones(surplus)
		s.counters.tombstonesForgotten.Add(surplus)
		s.log.Warn("a node has been unreachable for so long that the cluster discarded its records of deleted entries; "+
			"a deleted entry may reappear if the unreachable node had changed it while cut off from the cluster", "forgotten", surplus)
	}
	l.trimQueue = st.TrimSteps(last)
	l.proposeNextTrim()
}

// trimDelay is the number of rounds for which a tombstone stays after all members have it. They use the time to delete their outbox entries
// for an ended session, which a new session of that client would otherwise accept.
const trimDelay = 3

// delayTrim returns the index of trimDelay calls ago, or 0 if a member has been missing since.
func (l *leadership) delayTrim(applied uint64, allApplied bool) uint64 {
	recent := l.recentlyApplied[:]
	if !allApplied {
		clear(recent)
		return 0
	}
	oldest := recent[0]
	recent[copy(recent, recent[1:])] = applied
	return oldest
}

// proposeNextTrim proposes the next planned deletion of tombstones.
func (l *leadership) proposeNextTrim() {
	if len(l.trimQueue) == 0 {
		return
	}
	l.store.enqueue(&metapb.TrimTombstones{Index: l.trimQueue[0]}, Options{})
	l.trimQueue = l.trimQueue[1:]
}
