package meta

import (
	"context"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Will returns the will of a session's last connection, if it has not been published or discarded.
func (s *Store) Will(id message.SessionID) (*state.Will, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.activeState().Will(id)
}

// OrphanedWills returns the wills whose node cannot publish them.
func (s *Store) OrphanedWills() []*state.Will {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.activeState().OrphanedWills()
}

// DropWill deletes the will with the given token, which was published or discarded.
func (s *Store) DropWill(ctx context.Context, id message.SessionID, token uint64) error {
	_, err := s.propose(ctx, &metapb.DropWill{Mountpoint: id.Mountpoint, Client: id.ClientID, Token: token}, Options{WithoutQuorum: true})
	return err
}
