package state

import (
	"errors"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/base/feature"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

func TestDeclarations(t *testing.T) {
	m := newMaker()
	s, index := twoMembers(t, m)
	s.level = Level
	group := func(limit int64) *metapb.Group { return &metapb.Group{Name: "g", Filter: "t", MaxMessages: limit} }
	const early, late = 1, 1 << 40
	for _, step := range []struct {
		name         string
		op           proto.Message
		overlayStamp uint64
		err          error
		limit        int64 // 0 if the group does not exist
	}{
		{"add", &metapb.PutGroup{Group: group(1)}, 0, nil, 1},
		{"concurrent add", &metapb.PutGroup{Group: group(2)}, 0, ErrGroupChanged, 1},
		{"change", &metapb.PutGroup{Former: group(1), Group: group(3)}, 0, nil, 3},
		{"concurrent change", &metapb.PutGroup{Former: group(1), Group: group(4)}, 0, ErrGroupChanged, 3},
		{"earlier change in a netsplit", &metapb.PutGroup{Former: group(3), Group: group(5)}, early, ErrSuperseded, 3},
		{"later change in a netsplit", &metapb.PutGroup{Former: group(1), Group: group(6)}, late, nil, 6},
		{"delete", &metapb.Provision{DropGroups: []*metapb.Group{group(0)}}, 0, nil, 0},
		{"repeated journal", &metapb.PutGroup{Former: group(1), Group: group(6)}, late, ErrSuperseded, 0},
		{"apply", &metapb.Provision{PutGroups: []*metapb.Group{group(7)}}, 0, nil, 7},
	} {
		c := m.from(1, NewCommand(step.op))
		if step.overlayStamp != 0 {
			c = overlayed(c, step.overlayStamp)
		}
		if LevelOf(c) != LevelSeals || c.GetProvision() != nil && s.IsRevocation(c.GetProvision()) {
			t.Errorf("%s: has level %d, or counts as a revocation", step.name, LevelOf(c))
		}
		index++
		s.TakeEvents()
		r, _ := s.Apply(index, c)
		events := s.TakeEvents()
		s = reload(t, s)
		got := DeclarationToPB(s.Declaration(groupinfo.Key{Name: "g", Filter: "t"})).GetMaxMessages()
		if !errors.Is(r.Err, step.err) || got != step.limit || (len(events) == 0) != (step.err != nil) {
			t.Errorf("%s: error %v, limit %d, events %v", step.name, r.Err, got, events)
		}
	}
}

func TestSettingsForRetriesNeedTheirLevel(t *testing.T) {
	for _, g := range []*metapb.Group{{RetryDelay: 1}, {MaxRetryDelay: 1}, {RetriesRejected: true}, {BuriesUnconfirmed: true}} {
		stored := DeclarationToPB(DeclarationFromPB(g))
		put, provision := NewCommand(&metapb.PutGroup{Group: stored}), NewCommand(&metapb.Provision{PutGroups: []*metapb.Group{{}, stored}})
		if LevelOf(put) != LevelRetries || LevelOf(provision) != LevelRetries {
			t.Errorf("%v: the levels are %d and %d", g, LevelOf(put), LevelOf(provision))
		}
	}
}

func TestKafkaSinkNeedsItsLevel(t *testing.T) {
	// The other settings belong to older features, which must not hide the newest one.
	kafka := &metapb.Group{DropsOldUnconfirmed: true, DropsOldDead: true, Sink: &metapb.Sink{Type: groupinfo.KafkaSink, Skip: "a"}}
	if got := FeatureOfGroup(kafka); got != feature.KafkaSinks {
		t.Errorf("the feature is %q", got)
	}
	for _, op := range []proto.Message{
		&metapb.PutGroup{Group: kafka}, &metapb.PutGroup{Former: kafka, Group: kafka}, &metapb.PutGroup{Former: kafka, Group: &metapb.Group{}},
		&metapb.Provision{PutGroups: []*metapb.Group{kafka}},
	} {
		if got := LevelOf(NewCommand(op)); got != LevelV08 {
			t.Errorf("%v has level %d", op, got)
		}
	}
}

func TestSinkNeedsItsLevelAndSurvivesSnapshots(t *testing.T) {
	d := groupinfo.NewDeclaration(groupinfo.Key{Name: "g", Filter: "t"})
	plain := DeclarationToPB(&d)
	d.Sink = groupinfo.Sink{
		Type: "a", URL: "b", CAFile: "c", Timeout: groupinfo.FromMillis(1), Batch: 2, Parallel: 3, Table: "d", SQL: "e", Secret: "f", Headers: "g", Body: "h",
		KafkaTopic: "i", Key: "j", MaxRecordBytes: 4, ClientCertFile: "k", ClientKeyFile: "l",
	}
	add := &metapb.PutGroup{Group: DeclarationToPB(&d)}
	for _, op := range []proto.Message{
		add,
		&metapb.PutGroup{Former: add.GetGroup(), Group: plain},
		&metapb.Provision{PutGroups: []*metapb.Group{add.GetGroup()}},
	} {
		if got := LevelOf(NewCommand(op)); got != LevelSinks {
			t.Errorf("%v has level %d", op, got)
		}
	}
	m := newMaker()
	s, index := twoMembers(t, m)
	s.level = Level
	s.Apply(index+1, m.from(1, NewCommand(add)))
	if got := reload(t, s).Declaration(d.Key); got == nil || *got != d {
		t.Errorf("the snapshot has %+v", got)
	}
}
