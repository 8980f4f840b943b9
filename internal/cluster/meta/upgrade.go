package meta

import (
	"fmt"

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

// Supports reports whether all members support a feature. It is for callers that can do without it.
func (s *Store) Supports(f feature.Feature) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.activeState().Supports(f)
}

// Require returns the refusal for an operator, unless all members support a feature.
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

// proposeLevel proposes the highest level that all members know.
func (l *leadership) proposeLevel() {
	s := l.store
	st, level := s.committed(), s.cfg.level
	for _, m := range st.Members() {
		level = min(level, m.Level)
	}
	if level > max(st.Level(), state.LevelFirst) {
		s.enqueue(&metapb.RaiseLevel{Level: level}, Options{})
	}
}
