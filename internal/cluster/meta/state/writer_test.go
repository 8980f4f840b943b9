package state

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
)

// writeCmd sets the topic "t" for a connection of a client, or deletes it without a payload.
func writeCmd(client string, connection uint64, payload string) *metapb.Command {
	by := &metapb.Writer{Client: client, Connection: connection}
	if payload == "" {
		return NewCommand(&metapb.DeleteRetained{Topic: "t", Writer: by})
	}
	c := retainedCmd("t", payload)
	c.GetSetRetained().Writer = by
	return c
}

// mergeJournals commits the commands of a netsplit, which have their origins and stamps, with a snapshot after each. It also returns
// the value of "t".
func mergeJournals(t rapid.TB, level uint32, commands ...*metapb.Command) (*State, string) {
	m := newMaker()
	s, index := twoMembers(t, m)
	s.level = level
	for i, c := range commands {
		stamp := c.GetStamp()
		if _, err := s.Apply(index+uint64(i), overlayed(m.from(c.GetOrigin(), c), stamp)); err != nil {
			t.Fatal(err)
		}
		s = reload(t, s)
	}
	packed, ok := s.Retained("", "t")
	if !ok {
		return s, ""
	}
	value, err := packed.Unpack()
	if err != nil {
		t.Fatal(err)
	}
	return s, string(value.Payload)
}

func stamped(node, stamp uint64, c *metapb.Command) *metapb.Command {
	c.Origin, c.Stamp = node, stamp
	return c
}

// A client alternates between two nodes, which read its connections at any time and merge in any order.
func TestLastWriteOfAClientStays(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		var commands []*metapb.Command
		var want string
		for connection := range rapid.Uint64Range(2, 4).Draw(rt, "connections") {
			readAt := 100*rapid.Uint64Range(1, 5).Draw(rt, "read at") + 10*connection
			for i := range rapid.Uint64Range(1, 2).Draw(rt, "writes") {
				want = rapid.SampledFrom([]string{fmt.Sprint(connection, i), ""}).Draw(rt, "payload")
				commands = append(commands, stamped(1+connection%2, readAt+i, writeCmd("c", 1+connection, want)))
			}
		}
		if _, got := mergeJournals(rt, LevelV06, rapid.Permutation(commands).Draw(rt, "order")...); got != want {
			rt.Fatalf("%q is retained, want %q", got, want)
		}
	})
}

func TestStampsDecideBetweenOtherWrites(t *testing.T) {
	for name, tc := range map[string]struct {
		level              uint32
		client, registered string
	}{
		"another client": {LevelV06, "other", "none"},
		"the earlier connection kept the session": {LevelV06, "c", "c"},
		"a member runs the previous release":      {LevelSinks, "c", "none"},
	} {
		_, got := mergeJournals(t, tc.level, stamped(1, 1, registerCmd(tc.registered, true, false)),
			stamped(2, 10, writeCmd("c", 2, "earlier")), stamped(1, 20, writeCmd(tc.client, 1, "later")))
		if got != "later" {
			t.Errorf("%s: %q is retained", name, got)
		}
	}
}

func TestLateEndOfACleanSessionSparesItsSuccessor(t *testing.T) {
	end := NewCommand(&metapb.Release{Client: "c", Epoch: &metapb.Epoch{Index: OverlayIndex(10)}})
	s, _ := mergeJournals(t, LevelV06, stamped(1, 10, registerCmd("c", true, false)), stamped(1, 30, end), stamped(2, 20, registerCmd("c", true, false)))
	if cur, ok := s.Session(sid("c")); !ok || cur.Owner != 2 || cur.Previous != 0 {
		t.Errorf("the registration is %+v", cur)
	}
}
