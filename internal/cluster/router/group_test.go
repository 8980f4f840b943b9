package router

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// joinMany adds n members to the group g on t.
func (w *world) joinMany(prefix string, n int, node message.NodeID, online bool) {
	for i := range n {
		w.joinGroup(node, online, fmt.Sprint(prefix, i))
	}
}

// countWork publishes a message and returns how often the state of a link was read, and the number
// of members that were tried.
func (w *world) countWork(t *testing.T, qos byte) (links, tried int) {
	t.Helper()
	w.queues.got, w.links.sent = map[string][]queue.Delivery{}, nil
	w.links.asked = 0
	tries := 0
	w.queues.tried = func() { tries++ }
	w.publish(t, &message.Message{Topic: "t", QoS: qos})
	return w.links.asked, tries + len(w.links.sent)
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
		for _, policy := range []Policy{PreferLocal, Random, PreferOnlineBeforeLocal, ByTopic} {
			var links, tried, allocations [2]float64
			for i, n := range []int{10, 1000} {
				w := newWorld(t, func(cfg *testConfig) { cfg.Policy = policy })
				join(w, n)
				l, tr := w.countWork(t, 1)
				links[i], tried[i] = float64(l), float64(tr)
				m := &message.Message{Topic: "t", QoS: 1}
				allocations[i] = testing.AllocsPerRun(20, func() { w.publish(t, m) })
			}
			if links[0] != links[1] || tried != [2]float64{1, 1} || allocations[1] > allocations[0]+2 {
				t.Errorf("%s, %s: with 10 and 1,000 members the state of links was read %v times, %v members were tried, %v allocations", name, policy, links, tried, allocations)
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
		full := true
		w.queues.deliver = func(id message.SessionID, _ queue.Delivery) error {
			if full && id.ClientID != "ok" {
				return queue.ErrFull
			}
			return nil
		}
		w.countWork(t, 1)
		for i := range 10 {
			if _, tried := w.countWork(t, 1); len(w.queues.got["ok"]) != 1 || i > 0 && tried != 1 {
				t.Fatalf("message %d: %d tries, %v", i, tried, w.queues.names())
			}
		}
		full = false
		time.Sleep(refusalPause)
		got := w.countReceivers(t, 101)
		if len(got) != 101 {
			t.Errorf("after the pause %d of 101 members get messages", len(got))
		}
	})
}

// A session may be in very many groups. When it connects or disconnects, Apply does not update
// each of them, and each choice is right nevertheless.
func TestMemberOfManyGroupsComesOnline(t *testing.T) {
	w := newWorld(t, nil)
	const groups = 5 * maxRankedAtOnce
	id := clientID("worker")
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
		if cameOnline := w.setOnline(id, self, is); is != (len(cameOnline) == groups) {
			t.Fatalf("online %v: came online in %d groups", is, len(cameOnline))
		}
		for ; i < groups; i += 100 {
			w.queues.got, w.links.sent = map[string][]queue.Delivery{}, nil
			w.publish(t, &message.Message{Topic: fmt.Sprint("t/", i), QoS: 1})
			if here, there := len(w.queues.got["worker"]), len(w.links.sent); is && (here != 1 || there != 0) || !is && (here != 0 || there != 1) {
				t.Fatalf("online %v, group %d: %d here, %d there", is, i, here, there)
			}
		}
		w.wg.Wait() // until the ranks are updated
		if n := w.tables.outdatedRanks.Load(); n != 0 {
			t.Errorf("%d updates of ranks have not ended", n)
		}
	}
}

// A clean member whose node cannot be reached gets a message through the spool, but only after all
// durable members have refused it.
func TestSpoolIsTheLastChoice(t *testing.T) {
	w := newWorld(t, nil)
	w.joinGroup(self, false, "durable")
	(&neighbours{one: w}).addMember("clean", other)
	w.links.down[other] = true
	w.publish(t, &message.Message{Topic: "t", QoS: 1})
	if len(w.queues.got["durable"]) != 1 || len(w.links.sent) != 0 {
		t.Errorf("got %v, sent %v", w.queues.names(), w.links.sent)
	}
	w.queues.deliver = func(message.SessionID, queue.Delivery) error { return queue.ErrFull }
	w.publish(t, &message.Message{Topic: "t", QoS: 1})
	if len(w.links.sent) != 1 || w.links.sent[0].RefuseIfOffline {
		t.Errorf("sent %+v", w.links.sent)
	}
	w.links.sent = nil
	w.publish(t, &message.Message{Topic: "t", QoS: 0})
	if len(w.links.sent) != 0 || w.counters.sharedNoMember.Value() != 1 {
		t.Errorf("a message of QoS 0 was sent: %+v", w.links.sent)
	}
}
