package router

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// joinMany adds n members to the group g on t.
func (w *world) joinMany(prefix string, n int, node message.NodeID, online bool) {
	for i := range n {
		w.joinGroup(node, online, fmt.Sprint(prefix, i))
	}
}

// countWork publishes a message and returns how often the state of a link was read, and the number
// of members that refused.
func (w *world) countWork(t *testing.T) (links, refusals int) {
	t.Helper()
	w.forget()
	w.links.asked = 0
	before := w.metric("router_shared_redispatched")
	w.publish(t, &message.Message{Topic: "t"})
	return w.links.asked, w.metric("router_shared_redispatched") - before
}

// The work for a message does not grow with the members of the group, wherever they are and whether
// they are online or not.
func TestWorkForAGroupDoesNotGrow(t *testing.T) {
	for name, join := range map[string]func(w *world, n int){
		"all here":           func(w *world, n int) { w.joinMany("h", n, self, true) },
		"all there":          func(w *world, n int) { w.joinMany("t", n, other, true) },
		"one online":         func(w *world, n int) { w.joinMany("h", n, self, false); w.joinGroup(other, true, "one") },
		"none online":        func(w *world, n int) { w.joinMany("h", n, self, false); w.joinMany("t", n, other, false) },
		"node not reachable": func(w *world, n int) { w.joinMany("t", n, other, true); w.links.down[other] = true },
	} {
		for _, policy := range []dispatch.Policy{dispatch.PreferLocal, dispatch.Random, dispatch.ByTopic} {
			var links, refusals, allocations [2]float64
			for i, n := range []int{10, 300} {
				w := newWorld(t, func(cfg *testConfig) { cfg.Policy = policy })
				join(w, n)
				l, tr := w.countWork(t)
				links[i], refusals[i] = float64(l), float64(tr)
				m := &message.Message{Topic: "t"}
				allocations[i] = testing.AllocsPerRun(10*n, func() { w.publish(t, m) }) // equally many for each queue, which grows with them
			}
			if links[0] != links[1] || refusals != [2]float64{} || allocations[1] > allocations[0]+2 {
				t.Errorf("%s, %s: with 10 and 300 members the state of links was read %v times, %v members refused, %v allocations",
					name, policy, links, refusals, allocations)
			}
		}
	}
}

// Members with full queues are tried after the others for a while, so that they cost no second try
// for each message.
func TestMemberThatRefusedComesLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, nil)
		w.joinMany("full", 100, self, true)
		w.joinGroup(self, true, "ok")
		setRoom := func(n int) {
			for i := range 100 {
				w.setRoom(fmt.Sprint("full", i), n)
			}
		}
		setRoom(0)
		w.countWork(t)
		for i := range 10 {
			if _, refusals := w.countWork(t); len(w.received()["ok"]) != 1 || i > 0 && refusals != 0 {
				t.Fatalf("message %d: %d refusals, %v", i, refusals, w.names())
			}
		}
		setRoom(-1)
		time.Sleep(refusalPause)
		got := w.countReceivers(t, 101)
		if len(got) != 101 {
			t.Errorf("after the pause %d of 101 members get messages", len(got))
		}
	})
}

// A session may be in very many groups. Each of them sees when it connects or disconnects.
func TestMemberOfManyGroupsComesOnline(t *testing.T) {
	w := newWorld(t, nil)
	const groups = 1280
	id := clientID("worker")
	w.connect(id, false)
	w.settings.Policy = dispatch.PreferLocal
	offline := &state.Session{ID: id, Owner: self, Durable: true, OfflineSince: 1}
	for i := range groups {
		for _, s := range []*state.Session{offline, {ID: clientID("always"), Owner: other, Durable: true}} {
			w.meta.sessions[s.ID] = s
			w.Apply(1, []state.Event{state.SharedChanged{Present: true, Member: state.SharedMember{
				Session: s.ID, Group: "g", Inner: fmt.Sprint("t/", i), Durable: true, Subscription: message.Subscription{Filter: "$share/g/t", QoS: 1},
			}}})
		}
	}
	for i, is := range []bool{true, false, true} {
		now := *offline
		if is {
			now.OfflineSince = 0
		}
		w.Apply(2, []state.Event{state.SessionChanged{Old: offline, New: &now}})
		for ; i < groups; i += 100 {
			w.forget()
			w.publish(t, &message.Message{Topic: fmt.Sprint("t/", i)})
			if here, there := len(w.received()["worker"]), len(w.links.sent); is && (here != 1 || there != 0) || !is && (here != 0 || there != 1) {
				t.Fatalf("online %v, group %d: %d here, %d there", is, i, here, there)
			}
		}

	}
}

// A partition that applies the changes of a roster has the same members as one that lists them.
func TestChangesOfARosterLeadToItsMembers(t *testing.T) {
	w, rng := newWorld(t, nil), rand.New(rand.NewPCG(1, 0))
	w.joinMany("m", 40, other, true)
	r := w.FindRoster(group.Key{Name: "g", Filter: "t"})
	var pool dispatch.Pool
	version := r.Version()
	pool.Replace(r.Members())
	for step := range 500 {
		id := fmt.Sprint("m", rng.IntN(60))
		switch rng.IntN(6) {
		case 0:
			w.Apply(1, []state.Event{state.GroupsLeft{Session: clientID(id)}})
		case 1:
			w.Apply(1, []state.Event{state.SharedChanged{Member: state.SharedMember{Session: clientID(id), Group: "g", Inner: "t"}}})
		case 2:
			w.Apply(1, []state.Event{state.SessionChanged{New: &state.Session{ID: clientID(id), Owner: other, Durable: true, OfflineSince: 1}}})
		default:
			w.joinGroup(other, true, id)
		}
		changes, ok := r.ChangesSince(version)
		for _, c := range changes {
			pool.Apply(c)
		}
		version += uint64(len(changes))
		members := r.Members()
		isOutdated := func(m dispatch.Member) bool {
			return pool.Find(m.ClientID) == nil || pool.Find(m.ClientID).IsOnline != m.IsOnline
		}
		if !ok || len(changes) > 1 || pool.All != len(members) || slices.ContainsFunc(members, isOutdated) {
			t.Fatalf("step %d: the changes %+v (%v) lead to %d of %d members", step, changes, ok, pool.All, len(members))
		}
	}
}
