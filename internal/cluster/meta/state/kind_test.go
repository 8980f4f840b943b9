package state

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
)

func newSampleObjects() *metapb.Provision {
	return &metapb.Provision{
		Settings:    &metapb.ChangeSettings{Set: []*metapb.Setting{{Key: "k", Value: "v"}}},
		PutAccounts: []*metapb.Account{{Name: "ann", Hash: "h"}},
		Rules:       []*metapb.Rule{{User: "ann", Topic: "t", Access: 1}},
		PutBans:     []*metapb.Ban{{Target: &metapb.BanTarget{Kind: 1, Name: "c"}}},
		PutKeys:     []*metapb.Key{{Hash: make([]byte, 32), Scope: "mgmt"}},
		PutGroups:   []*metapb.Group{{Name: "g", Filter: "t", Sink: &metapb.Sink{Type: "http"}}},
		PutOwners:   []*metapb.Ownership{{Entry: []byte(UserEntry("ann")), Owner: "team"}},
	}
}

// A new kind needs a field in the command Provision, so this test fails until Kinds and snapshots have it. TestEveryKindSurvives
// in package cli then takes it through backup, export, apply and join.
func TestEveryKindIsListedAndInSnapshots(t *testing.T) {
	want := newSampleObjects()
	fields := want.ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		storesObjects := f.Kind() == protoreflect.MessageKind && !strings.HasPrefix(string(f.Name()), "drop_") && !strings.HasPrefix(string(f.Name()), "if_")
		if storesObjects && !want.ProtoReflect().Has(f) {
			t.Errorf("newSampleObjects lacks %s", f.Name())
		}
	}
	if got := passThroughSnapshot(t, ViewOf(want)).AllObjects(); !proto.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func passThroughSnapshot(t *testing.T, v *View) *State {
	t.Helper()
	var file bytes.Buffer
	if err := v.WriteSnapshot(&file, func(int) error { return nil }); err != nil {
		t.Fatal(err)
	}
	r, err := OpenSnapshot(&file, nil)
	if err != nil {
		t.Fatal(err)
	}
	var records []*metapb.SnapshotRecord
	err = r.Decode(func(batch []*metapb.SnapshotRecord) { records = append(records, batch...) })
	if err := errors.Join(err, r.Load(records)); err != nil {
		t.Fatal(err)
	}
	return r.Finish()
}

func TestPlanImport(t *testing.T) {
	all := newSampleObjects()
	groups := func(g ...*metapb.Group) *metapb.Provision { return &metapb.Provision{PutGroups: g} }
	for name, c := range map[string]struct{ cluster, want *metapb.Provision }{
		"an empty cluster": {groups(), all},
		"only a logout":    {&metapb.Provision{PutKeys: []*metapb.Key{{Scope: "logout"}}}, all},
		"another group":    {groups(&metapb.Group{Name: "h", Filter: "t"}), groups(all.GetPutGroups()...)},
		"the same group":   {groups(&metapb.Group{Name: "g", Filter: "t"}), groups()},
		"a pruned group":   {groups(&metapb.Group{Name: "g", Filter: "t", Retired: true}), groups(all.GetPutGroups()...)},
		"a sink of that name": {
			groups(&metapb.Group{Name: "g", Filter: "u", Sink: &metapb.Sink{Type: "http"}}), groups(&metapb.Group{Name: "g", Filter: "t"}),
		},
		"a repeated import": {all, groups()},
	} {
		if got := ViewOf(c.cluster).PlanImport(ViewOf(all)); !proto.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestOnlyOneImportFindsTheClusterEmpty(t *testing.T) {
	s, p := New(nil), newSampleObjects()
	p.IfObjects = new(uint64(0))
	if first, second := s.provision(NewCommand(p)), s.provision(NewCommand(p)); first.Err != nil || !errors.Is(second.Err, ErrObjectsChanged) {
		t.Errorf("got %v and %v", first.Err, second.Err)
	}
}

func TestReturningNodeOffersOnlyItsNewGroups(t *testing.T) {
	former, cluster := New(nil), New(nil)
	cluster.generationEnds = []*GenerationEnd{{Stamp: 5}}
	for stamp, name := range map[uint64]string{4: "old", 6: "new"} {
		c := NewCommand(newSampleObjects())
		c.Stamp, c.GetProvision().PutGroups = stamp, []*metapb.Group{{Name: name, Filter: "t"}}
		former.provision(c)
	}
	if diff := cmp.Diff([]string{"declared group $share/new/t"}, ViewOf(former.OfferTo(&cluster.View)).NameObjects()); diff != "" {
		t.Error(diff)
	}
}

func TestReservationOutlastsASnapshotAndEndsWithItsMember(t *testing.T) {
	s := New(nil)
	propose := func(node uint64, release bool) {
		c := NewCommand(&metapb.ReserveStop{Release: release})
		c.Origin = node
		s.putMember(c, &metapb.Member{Id: node})
		s.reserveStop(c)
	}
	propose(1, false)
	s = passThroughSnapshot(t, &s.View)
	propose(2, true)
	propose(2, false)
	if s.stopHolder != 1 {
		t.Errorf("the holder is %d, want 1", s.stopHolder)
	}
	s.dropMember(&metapb.Command{}, 1)
	propose(2, false)
	if s.stopHolder != 2 {
		t.Errorf("after the removal the holder is %d, want 2", s.stopHolder)
	}
}
