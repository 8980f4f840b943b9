package meta

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/semaphore"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Times of the leader.
const (
	// memberLease is how long a silent member delays the visibility of a change.
	memberLease  = time.Second
	reportEvery  = 250 * time.Millisecond
	updateEvery  = 100 * time.Millisecond
	trimEvery    = time.Second
	barrierLimit = 5 * time.Second
	// stuckAfter is how long a member may lag without progress, for example with a full disk, before its lease is no longer extended.
	stuckAfter = 2 * time.Second
	// replaceVoterAfter is how long a voter may be silent before a non-voter takes its place.
	replaceVoterAfter = 5 * time.Second
)

// memberProgress is what the leader knows about one other member: its lease, and how much of the log it has applied. onReport updates
// it.
//
// The visible index does not pass applied while validUntil is in the future. A member that fails therefore delays each change of the
// cluster by memberLease at most.
type memberProgress struct {
	// followedAt is the time of the last report that qualified for a lease, whether or not one was granted. The leader grants none while
	// its own contact with a majority is older than grantWithin, and that must not cost the member its vote.
	followedAt time.Time
	validUntil time.Time // end of the lease
	reportedAt time.Time // time of the last report, or when the leader first listed the member
	advancedAt time.Time // time of the last report with progress, or with nothing left to apply
	// applied is the index in the last report.
	applied uint64
	// lateCommands is proposerStatus.late in the last report. No tombstone is deleted while it is above 0, except beyond
	// Config.MaxTombstones.
	lateCommands uint64
	released     uint64 // see ReleaseTombstones
	// reported: the member has sent a report to this leader. requested: it asked for a lease, so it
	// reads the committed state.
	reported, requested bool
	// retainedStored: all retained messages that the member had matched were in the metadata when
	// it reported applied.
	retainedStored bool
	// inherited: the member may still hold a lease from a former leader.
	inherited bool
	// isWitness: no change waits for the member, so its lease only shows that it follows the log.
	isWitness bool
}

// leadership is the state that only a leader has. runLeader creates one each time this node is elected, so nothing in it outlasts a
// term.
type leadership struct {
	store    *Store
	raftNode *raftNode
	batcher  *batcher
	ctx      context.Context

	// reconfiguring is held from reading the configuration of Raft until the change that depends on it is complete, with the
	// record of the member. A promotion or a new address would otherwise add a member again that has just been removed.
	// Raft's prevIndex cannot prevent that, because GetConfiguration does not return the index.
	reconfiguring *semaphore.Weighted

	mu       sync.Mutex // guards the fields up to formerContacts
	progress map[message.NodeID]*memberProgress
	// caughtUpIndex is the index that this node had applied at the last updateMembers. A member
	// that has reached it may become a voter.
	caughtUpIndex uint64
	timeline      timeline
	// formerContacts is when each voter last had contact with the former leader.
	formerContacts map[message.NodeID]time.Time

	// trimQueue has the indexes that planTrims left to propose. It belongs to run.
	trimQueue []uint64
	// lastReleased is the highest result of findReleased so far. It belongs to run.
	lastReleased uint64
}

// runLeader is the exchange with this node as the leader.
func (s *Store) runLeader(ctx context.Context, n *raftNode) error {
	if err := n.awaitFutureWithin(ctx, n.raft.Barrier(barrierLimit)); err != nil {
		return err
	}
	if s.cfg.IsWitness && s.passLeadership(ctx, n) {
		return nil
	}
	ctx, fail := context.WithCancelCause(ctx)
	l := &leadership{store: s, raftNode: n, ctx: ctx, progress: map[message.NodeID]*memberProgress{}, formerContacts: map[message.NodeID]time.Time{}}
	l.batcher, l.reconfiguring = newBatcher(n), semaphore.NewWeighted(1)
	l.updateMembers()
	for _, pr := range l.progress {
		pr.inherited = true
	}
	l.noteFormerContact(s.self(), s.formerLeaderSilence())
	s.leading.Store(l)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer fail(nil)
	defer s.leading.Store(nil)
	if err := s.confirmLeader(ctx, s.indexes.raftApplied.load()); err != nil {
		return err
	}
	wg.Go(func() { l.batcher.run(ctx) })
	wg.Go(func() { l.run(ctx) })
	if s.cfg.IsWitness {
		wg.Go(func() { cadence.Await(ctx, updateEvery, func() bool { return s.passLeadership(ctx, n) }) })
	}
	for {
		limit := maxInFlight
		if n.log.IsAlone() { // a second batch would only wait for the first, with fewer commands than afterwards
			limit = 1
		}
		for b := s.proposer.takeBatch(limit); len(b.commands) > 0; b = s.proposer.takeBatch(limit) {
			b.fail = fail
			l.batcher.submit(b)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-s.proposer.batchReady:
			runtime.Gosched() // goroutines that are ready to run may have commands for the same entry
		}
	}
}

// run maintains the members and the tombstones until ctx ends.
func (l *leadership) run(ctx context.Context) {
	trimmed := time.Now()
	for cadence.Sleep(ctx, updateEvery) {
		l.updateMembers()
		l.finishRemovals()
		l.raiseVisible()
		l.proposeNextTrim()
		if now := time.Now(); now.Sub(trimmed) > trimEvery {
			trimmed = now
			if len(l.trimQueue) == 0 {
				l.planTrims()
			}
		}
	}
}

// updateMembers brings the leases and the configuration of Raft in line with the members. A new
// member gets a lease before it asks for one, so that no change counts as visible before the member
// could have reported. A member that has caught up becomes a voter, and a changed address is
// corrected.
func (l *leadership) updateMembers() {
	servers, witnesses := l.raftNode.servers(), l.store.listWitnesses()
	l.mu.Lock()
	known := l.progress
	l.progress = map[message.NodeID]*memberProgress{}
	for _, sv := range servers {
		if pr := known[sv.node]; pr != nil {
			l.progress[sv.node] = pr
		} else if sv.node != l.store.self() {
			l.progress[sv.node] = &memberProgress{validUntil: time.Now().Add(memberLease), reportedAt: time.Now()}
		}
	}
	for id, pr := range l.progress {
		pr.isWitness = slices.Contains(witnesses, id)
	}
	l.mu.Unlock()
	if l.reconfiguring.TryAcquire(1) {
		members := l.store.committed()
		for _, sv := range l.raftNode.servers() { // a removal may have ended since the first reading
			l.updateServer(sv, members)
		}
		for range 2 * MaxVoters { // enough to replace every voter
			if hasChanged := l.changeVoters(members); !hasChanged {
				break
			}
		}
		l.reconfiguring.Release(1)
	}
	l.mu.Lock()
	l.caughtUpIndex = l.store.indexes.raftApplied.load()
	l.timeline.record(l.store.indexes.applied.load(), time.Now())
	l.mu.Unlock()
}

// updateServer corrects the address of one member. It removes a
// node whose join was not completed: the node has proposed no command, and has been silent for
// Config.JoinTimeout. After a restart such a node is in its former cluster.
func (l *leadership) updateServer(sv server, members *state.View) {
	id, addr, now := sv.node, sv.Address, time.Now()
	m, isMember := members.Member(id)
	if id == l.store.self() {
		addr = raft.ServerAddress(l.store.cfg.Address)
	} else if isMember && m.Address != "" {
		addr = raft.ServerAddress(m.Address)
	}
	if addr != sv.Address && slices.ContainsFunc(l.raftNode.servers(), func(o server) bool { return o.Address == addr && o.node != id }) {
		// Members have swapped addresses, and Raft refuses an address twice. The cluster port also dials by id.
		addr = raft.ServerAddress(id.String())
	}
	l.mu.Lock()
	pr := l.progress[id] // nil for this node
	isSilent := pr != nil && now.Sub(pr.reportedAt) > l.store.cfg.JoinTimeout
	l.mu.Unlock()
	// A joining node sends no report until it has caught up, which can take long on a slow line.
	isSilent = isSilent && now.Sub(l.raftNode.trans.findLastAnswer(sv.ID)) > l.store.cfg.JoinTimeout
	isJoining := !isMember || m.Joining
	switch {
	case isSilent && sv.Suffrage != raft.Voter && isJoining:
		l.store.log.Warn("a node did not finish joining the cluster; removing that node", "node", id, "address", sv.Address)
		if err := l.dropMember(l.ctx, id); err != nil {
			l.store.log.Warn("could not remove a node that did not finish joining the cluster", "node", id, "error", err)
		}
		return
	case addr == sv.Address:
		return
	}
	if err := l.raftNode.setServer(sv.ID, addr, sv.Suffrage == raft.Voter); err != nil {
		l.store.log.Warn("could not update a member's address in the Raft configuration", "member", id, "error", err)
		return
	}
	l.raftNode.raft.Barrier(0) // Raft takes no snapshot while the last applied entry is a configuration
}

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
