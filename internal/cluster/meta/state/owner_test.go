package state

import (
	"errors"
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/cluster/ban"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

func TestOwnershipEndsWithItsEntry(t *testing.T) {
	s, p := New(nil), newSampleObjects()
	entries := []Entry{
		UserEntry("ann"), RuleEntry(account.Rule{User: "ann", Topic: "t"}), BanEntry(ban.Target{Kind: 1, Name: "c"}),
		KeyEntry(make([]byte, 32), "mgmt"), SettingEntry("k"), GroupEntry(groupinfo.Key{Name: "g", Filter: "t"}),
	}
	for _, e := range append(entries, UserEntry("nobody"), "") {
		p.PutOwners = append(p.PutOwners, &metapb.Ownership{Entry: []byte(e), Owner: "team"})
	}
	if s.provision(NewCommand(p)); s.owners.Len() > 0 {
		t.Fatal("a cluster that is not finalized stores owners")
	}
	s.level = LevelV10
	s.provision(NewCommand(p))
	if s.owners.Len() != len(entries) {
		t.Fatalf("%d entries have an owner, want %d", s.owners.Len(), len(entries))
	}
	s.provision(NewCommand(&metapb.Provision{
		DropAccounts: []string{"ann"}, Rules: []*metapb.Rule{{User: "ann", Topic: "t"}}, DropBans: []*metapb.BanTarget{{Kind: 1, Name: "c"}},
		DropKeys: []*metapb.DropKey{{Hash: make([]byte, 32), Scope: "mgmt"}}, Settings: &metapb.ChangeSettings{Drop: []string{"k"}},
		DropGroups: []*metapb.Group{{Name: "g", Filter: "t"}},
	}))
	if len(s.ListOwners()) > 0 {
		t.Errorf("deleted entries keep their owners: %v", s.AllObjects())
	}
}

func TestManifestsTakeTurns(t *testing.T) {
	s, p := New(nil), newSampleObjects()
	p.IfManifests = new(s.CountManifests())
	first := s.provision(NewCommand(p))
	if second := passThroughSnapshot(t, &s.View).provision(NewCommand(p)); first.Err != nil || !errors.Is(second.Err, ErrOtherManifest) {
		t.Errorf("got %v and %v", first.Err, second.Err)
	}
}
