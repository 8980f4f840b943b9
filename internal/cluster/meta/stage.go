package meta

import (
	"fmt"

	"github.com/mqadmin/mqadmin/internal/cluster/membership/stage"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

// givenUpFile exists on a node whose cluster was recovered without it. The node must serve no
// client, even if it restarts and reaches no member that could report the recovery.
const givenUpFile = "given.up"

// Stage returns the membership state of this node.
func (s *Store) Stage() stage.Stage { return stage.Stage(s.stage.Load()) }

// advanceStage is the only function that changes the stage of an open store. It reports whether the event had an effect.
func (s *Store) advanceStage(e stage.Event) (hasChanged bool) {
	for {
		from := s.Stage()
		to := from.Next(e)
		if to == from {
			return false
		}
		if s.stage.CompareAndSwap(uint32(from), uint32(to)) {
			s.changes.Wake()
			return true
		}
	}
}

// BeginAdmission keeps this node in its cluster until end is called. It fails unless the node is stage.Settled.
func (s *Store) BeginAdmission() (end func(), err error) {
	if hasBegun := s.advanceStage(stage.BeginAdmission); !hasBegun {
		return nil, ErrJoining
	}
	return func() { s.advanceStage(stage.EndAdmission) }, nil
}

// BeginJoin precedes PrepareJoin. From here on, this node admits no other. A node that was given up can join even if its
// metadata still has other members.
func (s *Store) BeginJoin() error {
	if hasBegun := s.advanceStage(stage.BeginJoin); !hasBegun {
		return ErrJoining
	}
	if !s.Stage().IsGivenUp() && len(s.Members()) > 1 { // only now can no admission change the answer
		s.EndJoin()
		return ErrOtherMembers
	}
	return nil
}

// EndJoin ends a join. It has no effect while the join still has to be undone or merged.
func (s *Store) EndJoin() { s.advanceStage(stage.EndJoin) }

// GiveUp records on disk that the cluster was recovered without this node, whose metadata stays in a former generation.
func (s *Store) GiveUp() error {
	if s.Stage().IsGivenUp() {
		return nil
	}
	if err := atomicfile.Replace(s.cfg.Disk.FS(), s.path(givenUpFile), nil); err != nil {
		return fmt.Errorf("could not record that a forced recovery removed this node from the cluster: %w", err)
	}
	s.advanceStage(stage.GiveUp)
	return nil
}
