package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// endings are the commands with which the registration of a clean session ends.
func endings(e message.Epoch) map[string]*metapb.Command {
	return map[string]*metapb.Command{
		"release":              {Op: &metapb.Command_Release{Release: &metapb.Release{Client: "c", Epoch: EpochToPB(e)}}},
		"delete":               {Op: &metapb.Command_DeleteSession{DeleteSession: &metapb.DeleteSession{Client: "c"}}},
		"clean registration":   registerCmd("c", true, false),
		"durable registration": registerCmd("c", false, true),
		"owner is down":        {Op: &metapb.Command_NodeDown{NodeDown: &metapb.NodeDown{Node: 1, Incarnation: 1}}},
		"owner was restarted":  {Op: &metapb.Command_NodeUp{NodeUp: &metapb.NodeUp{Node: 1, Incarnation: 2}}},
	}
}

// joinGroups makes clean sessions of node 1 members of shared groups. It returns their state, the
// next index, and the epoch of c.
func joinGroups(t testing.TB, m *maker, groups map[string]int) (s *State, index uint64, c message.Epoch) {
	t.Helper()
	s, index = twoMembers(t, m)
	apply := func(c *metapb.Command) Result {
		t.Helper()
		r, err := s.Apply(index, m.from(1, c))
		if err != nil || r.Err != nil {
			t.Fatal(err, r.Err)
		}
		index++
		return r
	}
	for _, client := range slices.Sorted(maps.Keys(groups)) {
		epoch := apply(registerCmd(client, true, false)).Registration.Epoch
		for i := range groups[client] {
			apply(&metapb.Command{Op: &metapb.Command_JoinShared{JoinShared: &metapb.JoinShared{
				Client: client, Epoch: EpochToPB(epoch), Subscription: &metapb.Subscription{Filter: fmt.Sprint("$share/g/", i), Qos: 2},
			}}})
		}
		if client == "c" {
			c = epoch
		}
	}
	s.TakeEvents()
	return s, index, c
}

// TestGroupsEndWithTheRegistration: the shared memberships of a clean session end with its
// connection, and when another registration uses its client id.
func TestGroupsEndWithTheRegistration(t *testing.T) {
	for name := range endings(message.Epoch{}) {
		t.Run(name, func(t *testing.T) {
			m := newMaker()
			s, index, epoch := joinGroups(t, m, map[string]int{"c": 2, "c2": 1})
			before := dump(t, s)
			view := s.Copy()
			s = reload(t, s)
			if r, err := s.Apply(index, m.from(2, endings(epoch)[name])); err != nil || r.Err != nil {
				t.Fatal(err, r.Err)
			}
			if !slices.Contains(s.TakeEvents(), Event(GroupsLeft{Session: sid("c")})) {
				t.Error("observers do not get the end of the memberships")
			}
			want := 1 // that of c2
			if _, ok := s.sessions.Get(sid("c2").Key()); !ok {
				want = 0
			}
			if n := s.countMemberships(); n != want {
				t.Errorf("%d members are left, want %d", n, want)
			}
			if dump(t, reload(t, s)) != dump(t, s) {
				t.Error("a snapshot changed the state")
			}
			if dump(t, view) != before {
				t.Error("an earlier view has changed")
			}
		})
	}
}

// TestWorkOfLeavingGroups: a session leaves any number of shared groups with the same work. Each
// part of a tree that a command touches is copied first, because another state shares it, so the
// allocations count these parts.
func TestWorkOfLeavingGroups(t *testing.T) {
	work := func(groups int) map[string]float64 {
		m, out := newMaker(), map[string]float64{}
		s, index, epoch := joinGroups(t, m, map[string]int{"c": groups})
		for name, c := range endings(epoch) {
			m.seq[2] = 0
			m.from(2, c)
			out[name] = testing.AllocsPerRun(3, func() {
				s := s.Copy()
				if r, err := s.Apply(index, c); err != nil || r.Err != nil || s.countMemberships() > 0 || len(s.TakeEvents()) > 4 {
					t.Fatal(name, err, r.Err, s.countMemberships())
				}
			})
		}
		return out
	}
	few, many := work(10), work(20_000)
	for name := range few {
		t.Logf("%s: %v allocations with 10 groups, %v with 20,000", name, few[name], many[name])
		if many[name] > 2*few[name] {
			t.Errorf("%s: %v allocations with 10 groups, %v with 20,000", name, few[name], many[name])
		}
	}
}

// TestDurableSessionStaysInItsGroups: a client resumes a durable session as a clean one, joins a
// group, and then has a durable session again, which is only in the groups of its subscriptions.
func TestDurableSessionStaysInItsGroups(t *testing.T) {
	m := newMaker()
	s, index := twoMembers(t, m)
	apply := func(c *metapb.Command) message.Epoch {
		t.Helper()
		r, err := s.Apply(index, m.from(1, c))
		if err != nil || r.Err != nil {
			t.Fatal(err, r.Err)
		}
		index++
		return cmp.Or(r.Registration, &Registration{}).Epoch
	}
	apply(subscribeCmd("c", apply(registerCmd("c", false, true)), "$share/g/a", 1))
	epoch := apply(registerCmd("c", false, false))
	apply(&metapb.Command{Op: &metapb.Command_JoinShared{JoinShared: &metapb.JoinShared{
		Client: "c", Epoch: EpochToPB(epoch), Subscription: &metapb.Subscription{Filter: "$share/g/b"},
	}}})
	apply(&metapb.Command{Op: &metapb.Command_Release{Release: &metapb.Release{Client: "c", Epoch: EpochToPB(epoch), Durable: true}}})
	s.TakeEvents()
	apply(registerCmd("c", false, true))
	members := map[string]bool{"$share/g/a": true, "$share/g/b": true}
	for _, e := range s.TakeEvents() {
		switch e := e.(type) {
		case GroupsLeft:
			clear(members)
		case SharedChanged:
			members[e.Member.Subscription.Filter] = e.Present
		}
	}
	if !maps.Equal(members, map[string]bool{"$share/g/a": true}) {
		t.Errorf("observers have the memberships %v", members)
	}
}

// countMemberships returns the number of memberships of clean sessions.
func (v *View) countMemberships() (n int) {
	for range v.eachMembership {
		n++
	}
	return n
}
