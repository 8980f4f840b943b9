package state

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// TestForgottenSources: if a client was told to forget messages in flight, this holds for every
// later owner, but not for later messages. Each source records its half of the packet identifiers.
func TestForgottenSources(t *testing.T) {
	m := newMaker()
	s, index := twoMembers(t, m)
	do := func(node uint64, c *metapb.Command) Result {
		t.Helper()
		r, err := s.Apply(index, m.from(node, c))
		if err != nil || r.Err != nil {
			t.Fatal(err, r.Err)
		}
		index++
		return r
	}
	setHalf := func(node uint64, e message.Epoch, upper, forgotten bool) {
		t.Helper()
		c := &metapb.Command{Op: &metapb.Command_SetHalf{SetHalf: &metapb.SetHalf{Client: "c", Epoch: EpochToPB(e), Upper: upper, Forgotten: forgotten}}}
		do(node, c)
	}
	setHalf(1, do(1, registerCmd("c", false, true)).Registration.Epoch, true, false)
	setHalf(2, do(2, registerCmd("c", false, true)).Registration.Epoch, false, true)
	do(1, registerCmd("c", false, true))
	s = reload(t, s)
	cur, _ := s.sessions.Get(message.SessionID{ClientID: "c"}.Key())
	if len(cur.Sources) != 2 {
		t.Fatalf("sources %v", cur.Sources)
	}
	first, second := cur.Sources[0], cur.Sources[1]
	if !first.UpperHalf || second.UpperHalf || !cur.HasForgotten(first) || cur.HasForgotten(second) {
		t.Errorf("forgotten %v and %v of %+v", cur.HasForgotten(first), cur.HasForgotten(second), cur.Sources)
	}
	if !cur.HasForgottenNode(first.Node) || cur.HasForgottenNode(second.Node) || cur.HasForgottenNode(9) {
		t.Errorf("only the first node of %+v is forgotten", cur.Sources)
	}
	cur.Sources = append([]Source{{Node: first.Node}}, cur.Sources...) // see addLosingSource
	if cur.HasForgottenNode(first.Node) {
		t.Error("the client has forgotten a node that has served it without a quorum since")
	}
}

// TestImportOfALaterVersion: an imported session has no fields that some member does not know;
// otherwise the states of the members would differ.
func TestImportOfALaterVersion(t *testing.T) {
	in := &Session{
		ID: message.SessionID{ClientID: "c"}, Durable: true, OfflineSince: 5, Absence: AbsenceOwnerDown,
		Forgotten: 3, User: &message.User{Name: "u"}, SubscriptionsRemoved: true,
		Sources: []Source{{Node: 9, Until: 4, UpperHalf: true}},
	}
	for level := LevelFirst; level <= Level; level++ {
		m := newMaker()
		s, index := twoMembers(t, m)
		s.level = level
		c := m.from(2, &metapb.Command{Op: &metapb.Command_ImportSession{ImportSession: &metapb.ImportSession{Session: SessionToPB(in)}}})
		if r, err := s.Apply(index, c); err != nil || r.Err != nil {
			t.Fatal(err, r.Err)
		}
		got, _ := s.sessions.Get(in.ID.Key())
		if half := got.Sources[0].UpperHalf; !half || got.Absence != AbsenceOwnerDown || got.Forgotten != 0 ||
			(got.User != nil) != (level >= levelUser) || got.SubscriptionsRemoved != (level >= levelUser) {
			t.Errorf("level %d: %+v", level, got)
		}
	}
}
