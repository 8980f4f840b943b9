package state

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// The wills of a node that is down become orphans, and both kinds of will survive a snapshot.
func TestWillsOfANodeThatIsDown(t *testing.T) {
	m := newMaker()
	s, index := twoMembers(t, m)
	s.level = LevelWills
	apply := func(c *metapb.Command) {
		t.Helper()
		if r, err := s.Apply(index, c); err != nil || r.Err != nil {
			t.Fatal(err, r.Err)
		}
		index++
	}
	withWill := func(client string, token uint64) *metapb.Command {
		c := registerCmd(client, true, false)
		c.GetRegister().Will = &Will{Token: token, Data: []byte(client)}
		return c
	}
	apply(m.from(1, withWill("alive", 1)))
	apply(m.from(2, withWill("lost", 2)))
	apply(m.from(2, withWill("back", 3)))
	down, _ := s.Origin(2)
	apply(m.from(1, NewCommand(&metapb.NodeDown{Node: 2, Incarnation: down.Incarnation})))
	apply(m.from(1, registerCmd("back", true, false)))
	apply(m.from(1, NewCommand(&metapb.DropWill{Client: "alive", Token: 9}))) // of an earlier connection
	restored := reload(t, s)
	if orphans := restored.OrphanedWills(); len(orphans) != 1 || string(orphans[0].GetData()) != "lost" {
		t.Errorf("the orphans are %v", orphans)
	}
	if w, ok := restored.Will(message.SessionID{ClientID: "alive"}); !ok || w.GetOrphaned() || w.GetNode() != 1 {
		t.Errorf("the will of a connected client is %v", w)
	}
}
