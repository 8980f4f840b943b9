package state

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// TestAbsence: a session whose client has disconnected differs from one whose owner was declared
// down. When that owner is back, its sessions count as disconnected, because no client is connected
// to the former incarnation.
func TestAbsence(t *testing.T) {
	m := newMaker()
	s, index := twoMembers(t, m)
	do := func(c *metapb.Command) Result {
		t.Helper()
		r, err := s.Apply(index, c)
		if err != nil || r.Err != nil {
			t.Fatal(err, r.Err)
		}
		index++
		return r
	}
	expect := func(when string, gone, stays Absence) {
		t.Helper()
		s = reload(t, s)
		for client, want := range map[string]Absence{"gone": gone, "stays": stays} {
			if e, _ := s.sessions.Get(message.SessionID{ClientID: client}.Key()); e.Absence != want {
				t.Errorf("%s: %s is %+v, want absence %d", when, client, e, want)
			}
		}
	}
	do(m.from(2, registerCmd("stays", false, true)))
	e := do(m.from(2, registerCmd("gone", false, true))).Registration.Epoch
	do(m.from(2, &metapb.Command{Op: &metapb.Command_Release{Release: &metapb.Release{Client: "gone", Epoch: EpochToPB(e), Durable: true, At: 5}}}))
	expect("the node is up", AbsenceEnded, AbsenceUnspecified)
	do(m.from(1, &metapb.Command{Op: &metapb.Command_NodeDown{NodeDown: &metapb.NodeDown{Node: 2, Incarnation: 1}}}))
	expect("it is down", AbsenceEnded, AbsenceOwnerDown)
	up := m.from(1, &metapb.Command{Op: &metapb.Command_NodeUp{NodeUp: &metapb.NodeUp{Node: 2, Incarnation: 2}}})
	do(up)
	expect("it is back", AbsenceEnded, AbsenceEnded)
	if e, _ := s.sessions.Get(message.SessionID{ClientID: "stays"}.Key()); e.OfflineSince != up.GetWall() {
		t.Errorf("offline since %d, the node is back since %d", e.OfflineSince, up.GetWall())
	}
	do(m.from(1, registerCmd("gone", false, true)))
	expect("the client is back", AbsenceUnspecified, AbsenceEnded)
}
