package meta

import (
	"context"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// A tombstone has two uses. It keeps a late command from undoing a deletion. And it tells the next session of a client that the entries
// in the outboxes are for its predecessor, which may have finished them. So a tombstone stays until each member has reported that it
// has no late command, and has released the tombstone.

// Outboxes have entries for sessions. Implemented by outbox.Manager.
type Outboxes interface {
	// AwaitOrphansDeleted returns when the entries for the sessions that have ended in a cluster cannot be offered any more.
	AwaitOrphansDeleted(ctx context.Context, cluster message.ClusterID) error
}

// ReleaseTombstones tells the leader, until ctx ends, which tombstones the outboxes of this node no longer need.
func (s *Store) ReleaseTombstones(ctx context.Context, o Outboxes) {
	for cadence.Sleep(ctx, trimEvery) {
		applied := s.indexes.applied.load()
		if s.proposer.status().late > 0 { // a registration that is not committed may hide the end of a session
			continue
		}
		if s.committed().CountTombstones() == 0 || o.AwaitOrphansDeleted(ctx, s.Cluster()) == nil {
			s.released.Store(applied)
		}
	}
}

// planTrims plans the deletion of the tombstones that no member needs. While a member releases none, it plans only the deletion of
// the oldest above Config.MaxTombstones.
func (l *leadership) planTrims() {
	s := l.store
	last := l.findReleased()
	st := s.committed()
	count := st.CountTombstones()
	surplus := count - s.cfg.MaxTombstones
	switch {
	case count == 0:
		return
	case last > l.lastReleased:
		l.lastReleased = last
	case surplus > 0:
		surplus += s.cfg.MaxTombstones / 10 // more than needed, so that it does not happen at each call
		last = st.IndexOfOldestTombstones(surplus)
		s.counters.tombstonesForgotten.Add(surplus)
		s.log.Warn("a node has been unreachable, or unable to write, for so long that the cluster discarded its records of deleted entries; "+
			"a deleted entry may reappear if that node had changed it while cut off from the cluster", "forgotten", surplus)
	default:
		return
	}
	l.trimQueue = st.TrimSteps(last)
	l.proposeNextTrim()
}

// findReleased returns the index up to which no node needs a tombstone, or 0 if one of them cannot tell.
func (l *leadership) findReleased() uint64 {
	s := l.store
	last := min(s.released.Load(), s.indexes.applied.load())
	if s.proposer.status().late > 0 {
		return 0
	}
	st := s.committed()
	for _, r := range st.Replicas() { // the stand-in of a removed node offers the outboxes in its replica
		if _, isMember := st.Member(r.Node); !isMember {
			return 0
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, pr := range l.progress {
		hasLease := pr.reported && pr.requested && pr.validUntil.After(time.Now())
		if !hasLease || pr.lateCommands > 0 {
			return 0
		}
		last = min(last, pr.applied, pr.released)
	}
	return last
}

// proposeNextTrim proposes the next planned deletion of tombstones.
func (l *leadership) proposeNextTrim() {
	if len(l.trimQueue) == 0 {
		return
	}
	l.store.enqueue(&metapb.TrimTombstones{Index: l.trimQueue[0]}, Options{})
	l.trimQueue = l.trimQueue[1:]
}
