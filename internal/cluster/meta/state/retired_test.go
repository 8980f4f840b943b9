package state

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

func TestRetiredGroupIsDroppedOnlyWhileRetired(t *testing.T) {
	active := groupinfo.NewDeclaration(groupinfo.Key{Name: "g", Filter: "a"})
	retired := active.Retire("#")
	for _, stored := range []*groupinfo.Declaration{&active, retired} {
		s := New(nil)
		put := &metapb.Command{Op: &metapb.Command_Provision{Provision: &metapb.Provision{PutGroups: []*metapb.Group{DeclarationToPB(stored)}}}}
		s.provisionGroups(put)
		if got := s.Declaration(active.Key); *got != *stored {
			t.Errorf("%+v was stored as %+v", stored, got)
		}
		s.provisionGroups(&metapb.Command{Op: &metapb.Command_Provision{Provision: &metapb.Provision{DropGroups: []*metapb.Group{DeclarationToPB(retired)}}}})
		if isDropped := s.Declaration(active.Key) == nil; isDropped != stored.IsRetired() {
			t.Errorf("%+v: dropped is %v", stored, isDropped)
		}
	}
}
