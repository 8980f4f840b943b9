package state

import (
	"errors"
	"testing"

	"google.golang.org/protobuf/proto"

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
		if c.GetProvision() != nil && s.IsRevocation(c.GetProvision()) {
			t.Errorf("%s: counts as a revocation", step.name)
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

func TestHistoryStartSurvivesSnapshots(t *testing.T) {
	const hour = 3_600_000
	m := newMaker()
	s, index := twoMembers(t, m)
	s.level = Level
	var former *metapb.Group
	for _, step := range []struct{ at, keeps, want int64 }{
		{10 * hour, 2 * hour, 10 * hour},
		{11 * hour, hour, 10 * hour},
		{20 * hour, 5 * hour, 19 * hour}, // it has only the messages that the former time has kept
	} {
		g := &metapb.Group{Name: "g", Filter: "t", History: step.keeps}
		c := m.from(1, NewCommand(&metapb.PutGroup{Former: former, Group: g}))
		c.Wall, former, index = step.at, g, index+1
		s.Apply(index, c)
		if got := reload(t, s).FindHistoryStart(groupinfo.Key{Name: "g", Filter: "t"}); got != step.want {
			t.Errorf("%+v: the history begins at %d", step, got)
		}
	}
}

func TestSettingsForRetriesAreStored(t *testing.T) {
	g := &metapb.Group{RetryDelay: 1, MaxRetryDelay: 2, RetriesRejected: true, BuriesUnconfirmed: true}
	got := DeclarationToPB(DeclarationFromPB(g))
	if got.GetRetryDelay() != 1 || got.GetMaxRetryDelay() != 2 || !got.GetRetriesRejected() || !got.GetBuriesUnconfirmed() {
		t.Errorf("got %v, want %v", got, g)
	}
}

func TestSinkSurvivesSnapshots(t *testing.T) {
	d := groupinfo.NewDeclaration(groupinfo.Key{Name: "g", Filter: "t"})
	d.Sink = groupinfo.Sink{
		Type: "a", URL: "b", CAFile: "c", Timeout: groupinfo.FromMillis(1), Batch: 2, Parallel: 3, Table: "d", SQL: "e", Secret: "f", Headers: "g", Body: "h",
		KafkaTopic: "i", Key: "j", MaxRecordBytes: 4, ClientCertFile: "k", ClientKeyFile: "l", Compression: "m", Timestamp: "n",
	}
	add := &metapb.PutGroup{Group: DeclarationToPB(&d)}
	m := newMaker()
	s, index := twoMembers(t, m)
	s.level = Level
	s.Apply(index+1, m.from(1, NewCommand(add)))
	if got := reload(t, s).Declaration(d.Key); got == nil || *got != d {
		t.Errorf("the snapshot has %+v", got)
	}
}
