package meta

import (
	"fmt"

	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

// givenUpFile exists on a node whose cluster was recovered without it. The node must serve no
// client, even if it restarts and reaches no member that could report the recovery.
const givenUpFile = "given.up"

// GiveUp records on disk that the cluster was recovered without this node. The metadata of the node
// stays in a former generation, so it may join a cluster even if it still has other members.
func (s *Store) GiveUp() error {
	if s.givenUp.Load() {
		return nil
	}
	if err := atomicfile.Replace(s.cfg.Disk.FS(), s.path(givenUpFile), nil); err != nil {
		return fmt.Errorf("could not record that a forced recovery removed this node from the cluster: %w", err)
	}
	s.givenUp.Store(true)
	s.changes.Wake()
	return nil
}

// IsGivenUp reports whether GiveUp was called and the node has not joined a cluster since.
func (s *Store) IsGivenUp() bool { return s.givenUp.Load() }

// HasGivenUpView reports whether reads return the metadata with which this node was given up. That lasts a little
// longer than IsGivenUp: until the metadata of the joined cluster has replaced it.
func (s *Store) HasGivenUpView() bool { return s.givenUp.Load() || s.isRejoining.Load() }

// clearGivenUp deletes the record of GiveUp, because the node has joined a cluster.
func (s *Store) clearGivenUp() error {
	if err := s.removeFile(givenUpFile); err != nil {
		return err
	}
	s.isRejoining.Store(s.HasGivenUpView()) // first, so that HasGivenUpView stays true
	s.givenUp.Store(false)
	s.changes.Wake()
	return nil
}
