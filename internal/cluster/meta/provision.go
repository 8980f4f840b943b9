package meta

import (
	"context"

	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

// Provision changes users, ACL rules, bans, API keys and settings in one step, and returns the index of the change.
// Unless it is a revocation, it needs a quorum. It returns state.ErrUserChanged or state.ErrOtherManifest if the condition of the
// command does not hold, and also if its outcome is unknown. The caller then has to plan the change again.
func (s *Store) Provision(ctx context.Context, p *metapb.Provision) (index uint64, err error) {
	if err := s.checkKeySettings(p.GetPutGroups()...); err != nil {
		return 0, err
	}
	o := newOp(p, Options{})
	if s.View().IsRevocation(p) {
		o = newRevocation(p)
	}
	res, err := s.proposeOp(ctx, o)
	switch isUnknown := err == nil && len(res.Existed) == 0; { // the command arrived within a snapshot
	case isUnknown && p.GetIfAccount() != nil:
		err = state.ErrUserChanged
	case isUnknown && p.IfManifests != nil:
		err = state.ErrOtherManifest
	}
	return res.Index, err
}

// Accounts returns the users and ACL rules. isCurrent reports whether they include every change that is visible
// in the cluster. It is false after a start until this node has caught up, and without contact with a leader.
func (s *Store) Accounts() (t *account.Table, isCurrent bool) {
	hasLease := s.HasLease()
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.activeState().Accounts(), hasLease && s.mode == following && s.provisional == nil
}
