package meta

import (
	"context"
	"fmt"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/feature"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

// HasLegacyLevel reports whether the metadata still has the level of a release before 0.4.0. That is so
// after all nodes were stopped for an upgrade, until each member has started again or has been removed. Meanwhile the cluster
// refuses the commands of state.LevelSeals with state.ErrOldMember, and ignores the fields of that level.
func (s *Store) HasLegacyLevel() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.activeState().Level() < state.LevelSeals
}

// Supports reports whether the cluster's level includes a feature. It is for callers that can do without it.
func (s *Store) Supports(f feature.Feature) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.activeState().Supports(f)
}

// Require returns the refusal for an operator, unless the cluster's level includes a feature.
func (s *Store) Require(f feature.Feature) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.activeState().Require(f)
}

// checkLevel refuses a state with a higher level than this version knows.
func (s *Store) checkLevel(st *state.State) error {
	if st.Level() > s.cfg.level {
		return fmt.Errorf("the metadata has feature level %d, but this version supports only levels up to %d: %w", st.Level(), s.cfg.level, state.ErrUnknownCommand)
	}
	return nil
}

// isEnabled reports whether every member can apply a command.
func (s *Store) isEnabled(c *metapb.Command) bool {
	level := state.LevelOf(c)
	if level == state.LevelFirst {
		return true
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.activeState().Level() >= level
}

// findCommonLevel returns the highest level that all members have announced.
func (s *Store) findCommonLevel(st *state.View) uint32 {
	level := s.cfg.level
	for _, m := range st.Members() {
		level = min(level, m.Level)
	}
	return level
}

// proposeLevel brings older metadata to the level of the previous release, because no node can go back further than that.
// Followers propose it too. A leader of the previous release would wait for cluster finalize, and meanwhile keep the order of
// messages in ways that this release lacks.
func (s *Store) proposeLevel() {
	st := s.committed()
	if level := min(s.findCommonLevel(st), state.LevelOfPreviousRelease); level > max(st.Level(), state.LevelFirst) {
		s.enqueue(&metapb.RaiseLevel{Level: level}, Options{})
	}
}

// IsFinalizePending reports whether the cluster has a lower level than this version.
func (s *Store) IsFinalizePending() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	st := s.activeState()
	return st.ClusterID() != 0 && st.Level() < s.cfg.level
}

// announceTimeout is how long Finalize waits for a member that has just started to announce its level.
const announceTimeout = 5 * time.Second

// Finalize raises the level of the cluster to that of this version, and waits until all running members use it. It needs a quorum,
// and returns state.ErrOldMember unless all members have announced that level. An announcement outlasts its process, so the caller
// has to check that no member has gone back since.
func (s *Store) Finalize(ctx context.Context) error {
	waiting, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	cadence.Await(waiting, 50*time.Millisecond, func() bool { return s.findCommonLevel(s.committed()) == s.cfg.level })
	if err := ctx.Err(); err != nil {
		return err
	}
	index, err := s.proposeChange(ctx, &metapb.RaiseLevel{Level: s.cfg.level}, Options{})
	switch {
	case err != nil:
		return err
	case s.committed().Level() < s.cfg.level: // the command arrived within a snapshot, which does not have its error
		return state.ErrOldMember
	}
	return s.WaitVisible(ctx, index)
}
