package meta

import (
	"errors"
	"sync/atomic"
	"time"
)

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
