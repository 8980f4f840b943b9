package meta

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/cluster/ban"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// PutKey adds an API key. It needs a quorum: otherwise a deleted key could return with the journal
// of a node that was isolated.
func (s *Store) PutKey(ctx context.Context, k *state.Key) (existed bool, err error) {
	return s.proposeForOne(ctx, &metapb.PutKey{Key: k}, false)
}

// PutLogout is PutKey for a record about a login to the console. It needs no quorum, and waits until the other nodes have the record,
// because the browser's next request may go to one of them.
func (s *Store) PutLogout(ctx context.Context, k *state.Key) (existed bool, err error) {
	res, err := s.proposeOp(ctx, newRevocation(&metapb.PutKey{Key: k}))
	if err != nil {
		return false, err
	}
	return padAnswers(res.Existed, 1, false)[0], s.WaitVisible(ctx, res.Index)
}

// DropKey removes an API key; existed reports whether there was one. It needs no quorum.
func (s *Store) DropKey(ctx context.Context, hash []byte, scope string) (existed bool, err error) {
	return s.revokeOne(ctx, &metapb.DropKey{Hash: hash, Scope: scope}, true)
}

// PutBan adds a ban, or replaces the one with the same target. It needs no quorum.
func (s *Store) PutBan(ctx context.Context, b *ban.Ban) (existed bool, err error) {
	return s.revokeOne(ctx, &metapb.PutBan{Ban: state.BanToPB(b)}, false)
}

// revokeOne is proposeForOne for an operation that takes access away.
func (s *Store) revokeOne(ctx context.Context, operation proto.Message, assumed bool) (existed bool, err error) {
	res, err := s.proposeOp(ctx, newRevocation(operation))
	return err == nil && padAnswers(res.Existed, 1, assumed)[0], err
}

// newRevocation returns an op that takes access away. A node that serves clients must always be able to shut one out.
func newRevocation(operation proto.Message) *op {
	o := newOp(operation, Options{WithoutQuorum: true})
	o.ignoresLimit = true
	return o
}

// DropBan removes a ban, with expiredAt (Unix milliseconds) only if it has expired then. existed reports
// whether it has removed one.
func (s *Store) DropBan(ctx context.Context, t ban.Target, expiredAt int64) (existed bool, err error) {
	return s.proposeForOne(ctx, &metapb.DropBan{Target: state.BanTargetToPB(t), ExpiredAt: expiredAt}, true)
}

// proposeForOne proposes an operation on one item that needs a quorum, and reports whether the item existed.
// assumed is the answer if the command arrived within a snapshot.
func (s *Store) proposeForOne(ctx context.Context, operation proto.Message, assumed bool) (existed bool, err error) {
	res, err := s.propose(ctx, operation, Options{})
	return err == nil && padAnswers(res.Existed, 1, assumed)[0], err
}

// ChangeSettings sets and deletes cluster-wide settings in one step. It needs a quorum: otherwise
// the parts of a cluster could not agree on the later value.
func (s *Store) ChangeSettings(ctx context.Context, set map[string]string, drop []string) error {
	c := &metapb.ChangeSettings{Drop: drop}
	for _, key := range slices.Sorted(maps.Keys(set)) {
		c.Set = append(c.Set, &metapb.Setting{Key: key, Value: set[key]})
	}
	_, err := s.propose(ctx, c, Options{})
	return err
}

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

// PutGroup replaces the declaration former, which is nil for a new group, with d. It needs no quorum, so that the survivor
// of two nodes can pause a group or raise its limit. It returns state.ErrGroupChanged if former is out of date or the outcome is
// unknown; the caller then has to read the group again.
func (s *Store) PutGroup(ctx context.Context, former, d *groupinfo.Declaration) error {
	put := &metapb.PutGroup{Former: state.DeclarationToPB(former), Group: state.DeclarationToPB(d)}
	if err := s.checkKeySettings(put.GetGroup()); err != nil {
		return err
	}
	res, err := s.propose(ctx, put, Options{WithoutQuorum: true})
	switch {
	case err != nil:
		return err
	case len(res.Existed) == 0: // the command arrived within a snapshot
		return state.ErrGroupChanged
	}
	return s.WaitVisible(ctx, res.Index)
}

// checkKeySettings refuses the settings that a node of the previous release would drop.
func (s *Store) checkKeySettings(groups ...*metapb.Group) error {
	for _, g := range groups {
		if s.Level() < state.LevelV10 && (g.GetKeyWindow() != 0 || g.GetKeyField() != "") {
			return fmt.Errorf("the group %s has key_window or key_field: %w, and run mqadmin cluster finalize", g.GetName(), state.ErrOldMember)
		}
	}
	return nil
}

// DropGroup deletes a declaration. It needs a quorum: otherwise it could delete, days later, the jobs that another
// node has accepted in the meantime.
func (s *Store) DropGroup(ctx context.Context, k groupinfo.Key) error {
	return s.ChangeGroups(ctx, nil, []*groupinfo.Declaration{{Key: k}})
}

// ChangeGroups stores and deletes declarations in one step. A retired element of drop is deleted only if it is still retired.
func (s *Store) ChangeGroups(ctx context.Context, put, drop []*groupinfo.Declaration) error {
	p := &metapb.Provision{}
	for _, d := range put {
		p.PutGroups = append(p.PutGroups, state.DeclarationToPB(d))
	}
	for _, d := range drop {
		p.DropGroups = append(p.DropGroups, state.DeclarationToPB(d))
	}
	index, err := s.Provision(ctx, p)
	if err != nil {
		return err
	}
	return s.WaitVisible(ctx, index)
}

// Declarations returns the declared groups, ordered by key. The caller must not change them.
func (s *Store) Declarations() []*groupinfo.Declaration { return s.View().Declarations() }

// DeclarationsFrom yields the Declarations from a key on, without reading the others.
func (s *Store) DeclarationsFrom(first groupinfo.Key) iter.Seq[*groupinfo.Declaration] {
	return s.View().DeclarationsFrom(first)
}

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
