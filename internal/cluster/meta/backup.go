package meta

import (
	"context"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// The next methods restore a backup. A command that arrives within a snapshot has no result (see padAnswers), so each
// of them also checks the state.

// UnfinishedRestore returns the id of the restore that is running or was interrupted, or 0.
func (s *Store) UnfinishedRestore() uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.activeState().UnfinishedRestore()
}

// BeginRestore makes the cluster refuse clients until FinishRestore. It replaces an unfinished restore. Without one, it
// returns state.ErrHasSessions if clients have sessions.
func (s *Store) BeginRestore(ctx context.Context, id uint64) error {
	_, err := s.propose(ctx, &metapb.SetRestore{Id: id}, Options{})
	if err == nil && s.UnfinishedRestore() != id {
		return state.ErrRestoreReplaced
	}
	return err
}

// FinishRestore makes the cluster accept clients again, and returns when all members do. fileHash is nil for a
// restore that was canceled.
func (s *Store) FinishRestore(ctx context.Context, id uint64, fileHash []byte) error {
	index, err := s.proposeChange(ctx, &metapb.SetRestore{Id: id, Finished: true, FileHash: fileHash}, Options{})
	switch {
	case err != nil:
		return err
	case s.UnfinishedRestore() != 0:
		return state.ErrRestoreReplaced
	}
	return s.WaitVisible(ctx, index)
}

// RestoreSession registers an offline session on this node, and returns its epoch.
func (s *Store) RestoreSession(ctx context.Context, restore uint64, session *state.Session, subs []message.Subscription) (message.Epoch, error) {
	if _, err := s.propose(ctx, &metapb.ImportSession{Session: state.SessionToPB(session), Restore: restore}, Options{}); err != nil {
		return message.Epoch{}, err
	}
	now, ok := s.Session(session.ID)
	if !ok || now.Owner != s.self() || s.UnfinishedRestore() != restore {
		return message.Epoch{}, state.ErrRestoreReplaced
	}
	_, _, err := s.Subscribe(ctx, session.ID, now.Epoch, subs, Options{})
	return now.Epoch, err
}
