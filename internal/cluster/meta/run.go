package meta

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

// Times of the run loop.
const (
	runInterval   = 25 * time.Millisecond
	calmInterval  = 100 * time.Millisecond // while the leader answers: each step wakes the process
	exchangeRetry = 50 * time.Millisecond
	checkEvery    = time.Second
	retryJournal  = time.Second
	// snapshotTurn is how long each member may begin a snapshot before it is the turn of the next
	// member.
	snapshotTurn = 10 * time.Second
)

// exchange is the goroutine that passes the commands and reports of this node to one leader, which may be this node itself. It runs
// runLeader or runFollower. At most one exists at a time.
type exchange struct {
	leader message.NodeID
	cancel context.CancelFunc
	done   chan struct{}
}

// runLoop has the fields of the run loop, which is the only goroutine that starts and stops Raft
// instances and exchanges with a leader.
type runLoop struct {
	calls    chan func() // functions of other goroutines that have to run on the loop
	exchange *exchange
	// lastLeader is the leader of the exchange that ended last. Only another attempt with that one has to wait.
	lastLeader message.NodeID
	// exchangeRetryAt and journalRetryAt are the next attempts after an error.
	exchangeRetryAt, journalRetryAt time.Time
	checkedAt                       time.Time   // last check for probes and snapshots
	probing                         atomic.Bool // probeMembers is in progress, on goroutines of its own
}

// run is the run loop. It keeps one exchange with the current leader, and journals commands while
// there is none.
func (s *Store) run() {
	defer s.endExchange()
	for {
		var ended chan struct{}
		if s.loop.exchange != nil {
			ended = s.loop.exchange.done
		}
		select {
		case <-s.ctx.Done():
			return
		case <-time.After(s.election.silence.interval):
		case <-s.proposer.wakeLoop:
		case fn := <-s.loop.calls:
			fn()
		case <-ended:
			s.endExchange()
		}
		s.runStep(time.Now())
		s.election.silence.interval = s.cfg.Offset.Until(s.chooseInterval())
	}
}

// wakeForLeader makes the run loop act on a new leader at once, because no change is written until it does. Raft calls it as the
// filter of an observer. That observer has no channel, so the filter lets no observation pass.
func (s *Store) wakeForLeader(o *raft.Observation) (isPassedOn bool) {
	if change, ok := o.Data.(raft.LeaderObservation); ok && change.LeaderID != "" {
		latch.Signal(s.proposer.wakeLoop)
		s.changes.Wake()
	}
	return false
}

// chooseInterval returns the time until the next step of the run loop. A silent leader is watched
// closely, as its silence counts only while this process runs.
func (s *Store) chooseInterval() time.Duration {
	if s.mode.hasLeader() && s.election.silence.total < s.cfg.LeaderTimeout/5 {
		return calmInterval
	}
	return runInterval
}

// runOnLoop runs fn on the run loop.
func (s *Store) runOnLoop(ctx context.Context, fn func() error) error {
	done := make(chan error, 1)
	select {
	case s.loop.calls <- func() { done <- fn() }:
	case <-ctx.Done():
		return ctx.Err()
	case <-s.ctx.Done():
		return ErrClosed
	}
	return <-done // fn waits for the disk at most
}

// runStep compares the leader, the quorum and the queue with the last step, and starts the work
// that follows.
func (s *Store) runStep(now time.Time) {
	if s.ctx.Err() != nil || s.raftNode == nil {
		return
	}
	leader := s.watchLeader(now)
	s.yieldLeadership()
	if s.loop.exchange != nil && s.loop.exchange.leader != leader {
		s.endExchange()
	}
	isSessionDue := leader != s.loop.lastLeader || now.After(s.loop.exchangeRetryAt)
	if s.loop.exchange == nil && leader != 0 && isSessionDue {
		s.startExchange(leader)
	}
	// During a netsplit the announcement of a new incarnation would be applied to the provisional view, where it would end the
	// connections that the journal is about to register again.
	if s.proposer.status().fenced && s.mode != isolated {
		s.replaceFenced()
	}
	s.noteHealth()
	if s.mode == searching && s.cfg.IsLoading != nil && s.cfg.IsLoading() {
		s.setMode(searching) // the wait for a leader begins again
	}
	waited := now.Sub(s.modeSince)
	if s.mode == searching && (waited > s.cfg.NetsplitGrace || s.isSurvivor(s.raftNode.voters())) {
		s.enterNetsplit()
	}
	s.journalPending()
	if now.Sub(s.loop.checkedAt) < checkEvery {
		return
	}
	s.loop.checkedAt = now
	if s.mode.hasLeader() {
		s.proposeLevel()
	}
	s.compactQuietJournal()
	s.raftNode.updateInventory()
	if err := s.raftNode.log.Err(); errors.Is(err, pebbledb.ErrDamaged) {
		s.fatal(err)
	}
	if (s.mode == searching || s.mode == isolated) && waited > checkEvery {
		s.probeMembers()
	}
	if due, urgent := s.raftNode.isSnapshotDue(s.cfg.SnapshotBytes); urgent || due && s.isSnapshotTurn(now) {
		s.startSnapshot()
	}
}

// isSnapshotTurn reports whether this member may begin a snapshot. All members log the same
// entries, so without turns all would write a snapshot at the same moment and delay every client.
func (s *Store) isSnapshotTurn(now time.Time) bool {
	members := s.committed().Members()
	if len(members) == 0 {
		return true
	}
	return members[now.UnixNano()/int64(snapshotTurn)%int64(len(members))].ID == s.self()
}

// startSnapshot lets Raft write a snapshot in the background.
func (s *Store) startSnapshot() {
	n := s.raftNode
	f := n.raft.Snapshot()
	s.wg.Go(func() {
		if err := n.awaitFuture(f); err != nil && s.ctx.Err() == nil {
			s.log.Warn("metadata snapshot failed", "error", err)
		}
	})
}

// replaceFenced takes a new incarnation because the present one was declared down. NodeUp announces it.
func (s *Store) replaceFenced() {
	st := s.committed()
	o, _ := st.Origin(s.self())
	s.log.Warn("the cluster declared this node down although the node is running; the node announces itself to the cluster again")
	s.reincarnate(o, false)
	if _, ok := st.Member(s.self()); ok {
		s.enqueue(&metapb.NodeUp{Node: uint64(s.self())}, Options{WithoutQuorum: true})
	}
}

// reincarnate chooses an incarnation that is higher than all that the committed state knows of this node, which o describes. It has
// that number stored, and renumbers the queued commands; see proposer.reincarnate.
func (s *Store) reincarnate(o state.Origin, onlyJournalled bool) {
	incarnation := max(s.proposer.status().incarnation, o.Incarnation, o.Fenced) + 1
	s.cfg.OnIncarnation(incarnation)
	s.proposer.reincarnate(incarnation, onlyJournalled)
}

// startExchange starts the exchange with a leader.
func (s *Store) startExchange(leader message.NodeID) {
	ctx, cancel := context.WithCancel(s.ctx)
	e := &exchange{leader: leader, cancel: cancel, done: make(chan struct{})}
	s.loop.exchange = e
	n := s.raftNode
	s.wg.Go(func() {
		defer close(e.done)
		defer cancel()
		var err error
		if leader == s.self() {
			err = s.runLeader(ctx, n)
		} else {
			err = s.runFollower(ctx, leader)
		}
		if err != nil && ctx.Err() == nil {
			s.log.Info("the connection to the metadata leader ended", "leader", leader, "error", err)
		}
	})
}

// endExchange ends the exchange with the leader. The next leader gets all commands that are
// not applied.
func (s *Store) endExchange() {
	if s.loop.exchange == nil {
		return
	}
	s.loop.exchange.cancel()
	<-s.loop.exchange.done
	s.loop.lastLeader = s.loop.exchange.leader
	s.loop.exchange, s.loop.exchangeRetryAt = nil, time.Now().Add(exchangeRetry)
	switch s.mode {
	case following:
		s.setMode(searching)
	case admitted:
		s.setMode(joining)
	case searching, isolated, joining: // without a leader already
	}
	s.lease.until.Store(0)
}

// confirmLeader records that the leader of the present exchange has confirmed its quorum. The
// committed state is current once this node has applied index, which the leader had applied then.
func (s *Store) confirmLeader(ctx context.Context, index uint64) error {
	return s.runOnLoop(ctx, func() error {
		s.applyMu.Lock()
		defer s.finishChange()
		s.mu.Lock()
		s.currentFrom = index
		s.mu.Unlock()
		s.proposer.setIsolated(false)
		if s.mode == joining {
			s.setMode(admitted)
		} else {
			if s.mode == isolated {
				s.log.Info("quorum is back", "leader", s.loop.exchange.leader)
			}
			s.setMode(following)
			s.cfg.Observer.Quorum(true)
		}
		s.verifyIncarnation()
		s.readCommittedIfCurrent()
		s.proposer.rewind()
		return nil
	})
}

// enterNetsplit notes that no leader has a quorum. From here on the node reads and writes
// the provisional view.
func (s *Store) enterNetsplit() {
	s.applyMu.Lock()
	defer s.finishChange()
	s.beginProvisional()
	s.mu.Lock()
	s.provisional.SetLocal()
	s.mu.Unlock()
	s.setMode(isolated)
	s.log.Warn("no metadata leader with quorum")
	s.proposer.setIsolated(true)
	s.cfg.Observer.Quorum(false)
}

// beginProvisional makes reads continue from a copy of the present state, whatever happens to the committed one. It does nothing if
// there is a provisional view already. The caller holds applyMu.
func (s *Store) beginProvisional() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.provisional == nil {
		s.provisional = s.raftNode.state.Copy()
	}
}

// stalledAfter is how long a node may be unable to commit without an external cause. Elections,
// restores and other pauses take seconds.
const stalledAfter = time.Minute

// Results of StallError.
var (
	errLoopHangs  = errors.New("metadata store: the main processing loop is stuck")
	errNoProgress = errors.New("metadata store: changes cannot be committed, and the cause appears to be in this broker process")
)

// stallWatch has the times that StallError compares, as returned by monotonic.
type stallWatch struct {
	loopStepAt atomic.Int64 // last step of the run loop
	// healthyAt is the last time that this node could commit, or had an external cause not to.
	healthyAt     atomic.Int64
	otherLeaderAt atomic.Int64 // last time that another member had a leader; 0: never

	// The run loop compares these with the next step.
	oldest      *op    // oldest waiting command
	raftApplied uint64 // indexes.raftApplied
}

// StallError returns an error if only a restart can make this node commit again. It returns nil while
// the node commits, and while a restart would not help:
//
//   - no member has contact with a majority, or the network keeps this node from it;
//   - the node is joining a cluster, or is being stopped;
//   - the disk is full or fails: the log opens itself again, and a new process would need the disk as well.
//
// It does not know whether the disk hangs, in which case a restart would not help either.
func (s *Store) StallError() error {
	if s.ctx.Err() != nil {
		return nil //nolint:nilerr // it is being stopped
	}
	now, limit := s.monotonic(), int64(max(stalledAfter, 4*s.cfg.LeaderTimeout))
	switch {
	case now-s.stall.loopStepAt.Load() > limit:
		return errLoopHangs
	case now-s.stall.healthyAt.Load() > limit:
		return errNoProgress
	}
	return nil
}

// slowAfter is how long the oldest command may wait before IsSlow reports it. It is above the time of an election.
const slowAfter = 5 * time.Second

// IsSlow reports whether this node has made no progress with its commands for several seconds although the
// cluster has a leader. Clients cannot connect meanwhile.
func (s *Store) IsSlow() bool { return s.monotonic()-s.stall.healthyAt.Load() > int64(slowAfter) }

// LogError returns why the metadata log cannot be written at the moment, or nil.
func (s *Store) LogError() error { return s.currentRaftNode().logError() }

// noteHealth records the times that StallError compares, at each step of the run loop.
func (s *Store) noteHealth() {
	now, hasLeader := s.monotonic(), s.mode.hasLeader()
	s.stall.loopStepAt.Store(now)
	oldest, applied := s.proposer.status().oldest, s.indexes.raftApplied.load()
	// Without a quorum, Raft may still be applying its log. With one, the oldest command would be
	// applied within moments.
	isReplaying := !hasLeader && applied != s.stall.raftApplied
	healthy := s.Stage().IsCopying() || s.raftNode.log.Err() != nil || isReplaying
	if hasLeader {
		healthy = healthy || oldest == nil || oldest != s.stall.oldest
	} else {
		otherLeaderAt := s.stall.otherLeaderAt.Load()
		othersLackLeader := otherLeaderAt == 0 || now-otherLeaderAt > int64(5*checkEvery)
		isCutOff := s.cfg.IsCutOff != nil && s.cfg.IsCutOff()
		hasOutsideCause := isCutOff || othersLackLeader
		healthy = healthy || !s.raftNode.isSoleVoter() && hasOutsideCause
	}
	s.stall.oldest, s.stall.raftApplied = oldest, applied
	if healthy {
		s.stall.healthyAt.Store(now)
	}
}
