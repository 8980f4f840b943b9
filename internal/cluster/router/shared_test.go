package router

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/suite"
)

// joinGroup adds members to group g on filter t. Their ids say what they are: here or there, online
// or offline.
func (w *world) joinGroup(node message.NodeID, online bool, ids ...string) {
	w.joinFilter("t", node, online, ids...)
}

func (w *world) joinFilter(filter string, node message.NodeID, online bool, ids ...string) {
	for _, id := range ids {
		s := &state.Session{ID: clientID(id), Owner: node, Durable: true}
		if !online {
			s.OfflineSince = 1
		}
		w.meta.mu.Lock()
		w.meta.sessions[s.ID] = s
		w.meta.mu.Unlock()
		if online && node == w.cfg.Self {
			w.connect(s.ID, false)
		}
		w.Apply(1, []state.Event{state.SharedChanged{Present: true, Member: state.SharedMember{
			Session: s.ID, Node: node, Group: "g", Inner: filter, Durable: true, Subscription: message.Subscription{Filter: "$share/g/" + filter, QoS: 2},
		}}})
	}
}

// countReceivers publishes n QoS 0 messages and returns the number that each member received.
func (w *world) countReceivers(t *testing.T, n int) map[string]int {
	t.Helper()
	w.forget()
	for i := range n {
		w.publish(t, &message.Message{ID: message.ID{Sequence: uint64(i)}, Topic: "t"})
	}
	out := map[string]int{}
	for id, d := range w.received() {
		out[id] += len(d)
	}
	for _, f := range w.links.sent {
		out[f.Session.ClientID]++
	}
	return out
}

func TestSharedPolicies(t *testing.T) {
	for _, c := range []struct {
		policy dispatch.Policy
		here   []string
		there  []string
		off    []string
		want   []string
	}{
		{dispatch.Random, []string{"a"}, []string{"b"}, []string{"x"}, []string{"a", "b"}},
		{dispatch.PreferLocal, []string{"a"}, []string{"b"}, []string{"x"}, []string{"a"}},
		{dispatch.PreferLocal, nil, []string{"b"}, []string{"x"}, []string{"b"}},
		{dispatch.LocalOnly, nil, []string{"b"}, nil, nil},
		{dispatch.LocalOnly, []string{"a"}, []string{"b"}, nil, []string{"a"}},
		{dispatch.PreferOnlineBeforeLocal, nil, []string{"b"}, []string{"x"}, []string{"b"}},
		{dispatch.PreferOnlineBeforeLocal, nil, nil, []string{"x"}, nil},
	} {
		w := newWorld(t, func(cfg *testConfig) { cfg.Policy = c.policy })
		w.joinGroup(self, true, c.here...)
		w.joinGroup(other, true, c.there...)
		w.joinGroup(self, false, c.off...)
		var got []string
		for id := range w.countReceivers(t, 20) {
			got = append(got, id)
		}
		slices.Sort(got)
		if !slices.Equal(got, c.want) {
			t.Errorf("%s here %v there %v offline %v: %v, want %v", c.policy, c.here, c.there, c.off, got, c.want)
		}
	}
}

// With each policy no eligible member gets more than 5 % more messages than another, wherever the
// members are.
func TestSharedIsFair(t *testing.T) {
	one, six := []string{"a"}, []string{"b", "c", "d", "e", "f", "g"}
	for _, c := range []struct {
		policy      dispatch.Policy
		here, there []string
		offline     []string
		members     int
	}{
		{dispatch.Random, one, six, nil, 7},
		{dispatch.Random, six, one, []string{"x", "y"}, 7},
		{dispatch.PreferLocal, six, one, []string{"x"}, 6},
		{dispatch.PreferLocal, nil, six, []string{"x"}, 6},
		{dispatch.LocalOnly, six, one, nil, 6},
		{dispatch.PreferOnlineBeforeLocal, six, one, nil, 6},
		{dispatch.PreferOnlineBeforeLocal, nil, six, []string{"x"}, 6},
	} {
		w := newWorld(t, func(cfg *testConfig) { cfg.Policy = c.policy })
		w.joinGroup(self, true, c.here...)
		w.joinGroup(other, true, c.there...)
		w.joinGroup(self, false, c.offline...)
		const n = 1000
		got := w.countReceivers(t, n)
		least, most := n, 0
		for _, k := range got {
			least, most = min(least, k), max(most, k)
		}
		if len(got) != c.members || most-least > n/c.members/20 {
			t.Errorf("%s, here %v, there %v, offline %v: %v", c.policy, c.here, c.there, c.offline, got)
		}
	}
}

// A group is identified by mountpoint, name and filter (MQTT 5.0 §4.8.2). Two groups that differ in
// one of them get a message each.
func TestGroupIdentity(t *testing.T) {
	w := newWorld(t, nil)
	enter := func(id message.SessionID, group, filter string) {
		w.connect(id, false)
		w.meta.sessions[id] = &state.Session{ID: id, Owner: self, Durable: true}
		w.Apply(1, []state.Event{state.SharedChanged{Present: true, Member: state.SharedMember{
			Session: id, Node: self, Group: group, Inner: filter, Durable: true, Subscription: message.Subscription{Filter: "$share/" + group + "/" + filter, QoS: 1},
		}}})
	}
	enter(clientID("a"), "g", "t")
	enter(clientID("b"), "g", "t")
	enter(clientID("c"), "g", "+")
	enter(clientID("d"), "h", "t")
	enter(message.SessionID{Mountpoint: "mp", ClientID: "e"}, "g", "t")
	for range 2 {
		w.publish(t, &message.Message{Topic: "t"})
	}
	w.publish(t, &message.Message{Mountpoint: "mp", Topic: "t"})
	for id, want := range map[string]int{"a": 1, "b": 1, "c": 2, "d": 2, "e": 1} {
		if got := len(w.received()[id]); got != want {
			t.Errorf("%s got %d, want %d", id, got, want)
		}
	}
}

func TestSharedGoesToExactlyOne(t *testing.T) {
	w := newWorld(t, nil)
	for i := range 5 {
		w.joinGroup(self, true, fmt.Sprint("h", i))
		w.joinGroup(other, true, fmt.Sprint("t", i))
	}
	sum := 0
	for _, k := range w.countReceivers(t, 1000) {
		sum += k
	}
	if sum != 1000 {
		t.Errorf("%d deliveries of 1000 messages", sum)
	}
}

func TestSharedTriesTheNextMember(t *testing.T) {
	w := newWorld(t, nil)
	w.joinGroup(self, true, "full", "gone")
	w.joinGroup(other, true, "remote", "ok")
	w.setRoom("full", 0)
	w.cfg.Queues.Delete(clientID("gone"))
	w.links.answer = func(_ message.NodeID, f sentFrame) (peer.Code, error) {
		if f.Session.ClientID == "remote" {
			return 0, peer.ErrLinkDown
		}
		return peer.CodeAccepted, nil
	}
	for range 8 {
		if r := w.publish(t, &message.Message{Topic: "t"}); r.Err != nil {
			t.Error(r.Err)
		}
	}
	n := 0
	for _, f := range w.links.sent {
		if f.Session.ClientID == "ok" {
			n++
		}
	}
	if n != 8 {
		t.Errorf("the only member that can take messages got %d of 8", n)
	}
}

func TestSharedMemberFollowsItsSession(t *testing.T) {
	w := newWorld(t, func(c *testConfig) { c.Policy = dispatch.PreferLocal })
	w.joinGroup(self, true, "a")
	s := w.meta.sessions[clientID("a")]
	moved := &state.Session{ID: s.ID, Owner: other, Durable: true}
	w.meta.sessions[s.ID] = moved
	w.Apply(2, []state.Event{state.SessionChanged{Old: s, New: moved}})
	if got := w.countReceivers(t, 3); got["a"] != 3 || len(w.links.sent) != 3 {
		t.Errorf("%v, %d frames", got, len(w.links.sent))
	}
	w.Apply(3, []state.Event{state.SharedChanged{Member: state.SharedMember{Session: s.ID, Group: "g", Inner: "t"}}})
	if got := w.countReceivers(t, 3); len(got) != 0 {
		t.Errorf("after it left: %v", got)
	}
	if w.tables.lookup("").groups.Len() != 0 || len(w.tables.presences) != 0 {
		t.Error("an empty group is left behind")
	}
}

// A session may be in very many groups. The cost of joining or leaving one does not grow with their
// number.
func TestManyGroupsOfOneSession(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	groups := func(n int) {
		tb := &tables{}
		tb.init(self)
		for _, present := range []bool{true, false} {
			for i := range n {
				tb.setMember(state.SharedMember{Session: clientID("c"), Node: self, Group: "g", Inner: fmt.Sprint(i)}, &state.Session{Owner: self}, present)
			}
			if (tb.presences[clientID("c")] != nil) != present {
				t.Fatal("the session's groups are not known, or not forgotten")
			}
		}
	}
	few, many := time.Hour, time.Hour // minimum of several runs of the same work, so that other load disturbs both alike
	for range 5 {
		few = min(few, suite.CPUTime(t, func() {
			for range 50 {
				groups(400)
			}
		}))
		many = min(many, suite.CPUTime(t, func() { groups(20_000) }))
	}
	if many > 10*few {
		t.Errorf("50 times 400 groups take %v, 20,000 take %v", few, many)
	}
}
