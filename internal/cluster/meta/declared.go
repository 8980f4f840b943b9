package meta

import (
	"context"
	"fmt"
	"iter"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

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
