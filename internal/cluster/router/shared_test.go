package router

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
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
		w.Apply(1, []state.Event{state.SharedChanged{Present: true, Member: state.SharedMember{
			Session: s.ID, Node: node, Group: "g", Inner: filter, Durable: true, Subscription: message.Subscription{Filter: "$share/g/" + filter, QoS: 2},
		}}})
	}
}

// countReceivers publishes n messages and returns the number that each member received.
func (w *world) countReceivers(t *testing.T, n int) map[string]int {
	t.Helper()
	w.queues.got, w.links.sent = map[string][]queue.Delivery{}, nil
	for i := range n {
		w.publish(t, &message.Message{ID: message.ID{Sequence: uint64(i)}, Topic: "t", QoS: 2})
	}
	out := map[string]int{}
	for id, d := range w.queues.got {
		out[id] += len(d)
	}
	for _, f := range w.links.sent {
		out[f.Session.ClientID]++
	}
	return out
}

// A message that one member received before its routing was interrupted is not sent to another
// member.
func TestSharedMessageResumed(t *testing.T) {
	w := newWorld(t, nil)
	w.joinGroup(1, true, "a", "b")
	has := true
	w.queues.groupHas = func(id message.ID, group, filter string, _ bool) bool {
		if id.Sequence != 7 || group != "g" || filter != "t" {
			t.Errorf("asked for %v %s %s", id, group, filter)
		}
		return has
	}
	for want := range 2 {
		m := &message.Message{ID: message.ID{Sequence: 7}, Topic: "t", QoS: 2}
		w.Publish(m, session.PublishOptions{Resumed: true}, func(r session.PublishResult) {
			if r.Matched != 1 || r.Err != nil {
				t.Errorf("%+v", r)
			}
		})
		if got := len(w.queues.names()); got != want {
			t.Errorf("%d members got it, want %d", got, want)
		}
		has = false
	}
}

// A durable member may move to another node while the message waits for its queue, and the new
// owner may fail. The message is acknowledged only when a node has stored it.
func TestSharedMessageFollowsItsMember(t *testing.T) {
	for _, code := range []peer.Code{peer.CodeAccepted, peer.CodeError} {
		w := newWorld(t, nil)
		w.joinGroup(self, true, "d")
		w.setOnline(clientID("d"), self, false)
		w.queues.deliver = func(id message.SessionID, _ queue.Delivery) error {
			w.meta.sessions[id] = &state.Session{ID: id, Owner: other, Durable: true}
			return queue.ErrNoSession
		}
		w.links.answer = func(message.NodeID, sentFrame) (peer.Code, error) { return code, nil }
		r := w.publish(t, &message.Message{Topic: "t", QoS: 1})
		if len(w.links.sent) != 1 || w.links.sent[0].Session != clientID("d") || w.links.sent[0].RefuseIfOffline {
			t.Errorf("sent %+v", w.links.sent)
		}
		if (r.Err == nil) != (code == peer.CodeAccepted) {
			t.Errorf("its node answered %v, the publisher is told %v", code, r.Err)
		}
	}
}

// If this node stops before another node has answered, the message may be stored nowhere. It is not
// acknowledged, and a stored message stays on disk.
func TestSharedMessageIsAbandoned(t *testing.T) {
	for _, durable := range []bool{true, false} {
		for qos := range byte(3) {
			w := newWorld(t, nil)
			if durable {
				w.joinGroup(other, true, "there")
			} else {
				(&neighbours{one: w}).addMember("there", other)
			}
			w.links.answer = func(message.NodeID, sentFrame) (peer.Code, error) { return 0, peer.ErrAbandoned }
			r := w.publish(t, &message.Message{Topic: "t", QoS: qos})
			if (r.Err == nil) != (qos == 0) || w.copies.Count() != 0 {
				t.Errorf("durable %v, QoS %d: %v, %d copies", durable, qos, r.Err, w.copies.Count())
			}
		}
	}
}

// A message that a member here redispatched may come back before its publisher, who is connected
// here, has sent PUBREL. It is delivered, because no member has it any more.
func TestSharedMessageComesBack(t *testing.T) {
	w := newWorld(t, nil)
	w.joinGroup(self, true, "here")
	w.queues.groupHas = func(_ message.ID, _, _ string, handed bool) bool { return !handed }
	m := &message.Message{ID: message.ID{Sequence: 7}, Topic: "t", QoS: 2}
	receive := func(f peer.Frame) (code peer.Code) {
		w.Receive(context.Background(), peer.Identity{Node: other}, f, func(c peer.Code) { code = c })
		return code
	}
	if code := receive(&peer.GroupQuery{ID: m.ID, Group: "g", Filter: "t", Redispatched: true}); code != peer.CodeNoSession {
		t.Errorf("who was given it by a member is told %v", code)
	}
	if code := receive(&peer.GroupQuery{ID: m.ID, Group: "g", Filter: "t"}); code != peer.CodeAccepted {
		t.Errorf("who has it from its publisher is told %v", code)
	}
	for _, spooled := range []bool{false, true} {
		w.queues.got = map[string][]queue.Delivery{}
		f := &peer.Direct{Message: m, Session: clientID("here"), QoS: 2, Group: "g", Filter: "t", Spooled: spooled}
		if code, got := receive(f), w.queues.got["here"]; code != peer.CodeAccepted || len(got) != 1 || !got[0].Redispatched || got[0].MayRepeat != spooled { // only a spooled frame may be a duplicate
			t.Errorf("spooled %v: answered %v, the member got %+v", spooled, code, got)
		}
	}
}

// The same holds for a member on another node. If that node is unreachable, the message waits for
// it.
func TestSharedMessageResumedElsewhere(t *testing.T) {
	for name, c := range map[string]struct {
		answer peer.Code
		err    error
		here   int // deliveries to members of this node
		frames int // queries and messages sent to the other node
	}{
		"it has it":         {answer: peer.CodeAccepted, frames: 1},
		"it has not":        {answer: peer.CodeNoSession, here: 1, frames: 1},
		"it is not there":   {err: peer.ErrLinkDown, frames: 2},
		"it did not answer": {err: peer.ErrUnknownOutcome, frames: 2},
	} {
		w := newWorld(t, func(cfg *testConfig) { cfg.Policy = PreferLocal })
		w.joinGroup(self, true, "here")
		w.joinGroup(other, true, "there")
		w.links.answer = func(_ message.NodeID, f sentFrame) (peer.Code, error) {
			if f.isQuery() {
				return c.answer, c.err
			}
			if f.RefuseIfOffline || !f.Spooled {
				t.Errorf("%s: sent %+v", name, f)
			}
			return peer.CodeAccepted, nil
		}
		var err error
		w.Publish(&message.Message{ID: message.ID{Sequence: 7}, Topic: "t", QoS: 2}, session.PublishOptions{Resumed: true}, func(r session.PublishResult) { err = r.Err })
		if got := len(w.queues.names()); err != nil || got != c.here || len(w.links.sent) != c.frames {
			t.Errorf("%s: %v, %d members here got it, %d frames", name, err, got, len(w.links.sent))
		}
	}
}

// A node that was a member's former owner is asked as well, as long as it is a source.
func TestSharedMessageResumedWhileItsMemberMoves(t *testing.T) {
	w := newWorld(t, nil)
	w.joinGroup(self, true, "moved")
	w.meta.sessions[clientID("moved")].Sources = []state.Source{{Node: other}}
	w.links.answer = func(to message.NodeID, f sentFrame) (peer.Code, error) {
		if to != other || !f.isQuery() {
			t.Errorf("sent %+v to %v", f, to)
		}
		return peer.CodeAccepted, nil
	}
	w.Publish(&message.Message{ID: message.ID{Sequence: 7}, Topic: "t", QoS: 2}, session.PublishOptions{Resumed: true}, func(session.PublishResult) {})
	if got := len(w.queues.names()); got != 0 || len(w.links.sent) != 1 {
		t.Errorf("%d members got it again, %d frames", got, len(w.links.sent))
	}
}

func TestSharedPolicies(t *testing.T) {
	for _, c := range []struct {
		policy Policy
		here   []string
		there  []string
		off    []string
		want   []string
	}{
		{Random, []string{"a"}, []string{"b"}, []string{"x"}, []string{"a", "b"}},
		{PreferLocal, []string{"a"}, []string{"b"}, []string{"x"}, []string{"a"}},
		{PreferLocal, nil, []string{"b"}, []string{"x"}, []string{"b"}},
		{LocalOnly, nil, []string{"b"}, nil, nil},
		{LocalOnly, []string{"a"}, []string{"b"}, nil, []string{"a"}},
		{PreferOnlineBeforeLocal, nil, []string{"b"}, []string{"x"}, []string{"b"}},
		{PreferOnlineBeforeLocal, nil, nil, []string{"x"}, []string{"x"}},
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
		policy      Policy
		here, there []string
		offline     []string
		members     int
	}{
		{Random, one, six, nil, 7},
		{Random, six, one, []string{"x", "y"}, 7},
		{PreferLocal, six, one, []string{"x"}, 6},
		{PreferLocal, nil, six, []string{"x"}, 6},
		{PreferLocal, nil, nil, six, 6},
		{LocalOnly, six, one, nil, 6},
		{PreferOnlineBeforeLocal, six, one, nil, 6},
		{PreferOnlineBeforeLocal, nil, six, []string{"x"}, 6},
	} {
		w := newWorld(t, func(cfg *testConfig) { cfg.Policy = c.policy })
		w.joinGroup(self, true, c.here...)
		w.joinGroup(other, true, c.there...)
		w.joinGroup(self, false, c.offline...)
		const n = 10_000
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
		w.publish(t, &message.Message{Topic: "t", QoS: 1})
	}
	w.publish(t, &message.Message{Mountpoint: "mp", Topic: "t", QoS: 1})
	for id, want := range map[string]int{"a": 1, "b": 1, "c": 2, "d": 2, "e": 1} {
		if got := len(w.queues.got[id]); got != want {
			t.Errorf("%s got %d, want %d", id, got, want)
		}
	}
}

// The publisher gets its answer after the member's node has answered.
func TestRemoteDispatchIsAcknowledged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, nil)
		w.joinGroup(other, true, "there")
		answer := make(chan struct{})
		w.links.answer = func(message.NodeID, sentFrame) (peer.Code, error) { <-answer; return peer.CodeAccepted, nil }
		acked := false
		go w.Publish(&message.Message{Topic: "t", QoS: 1}, session.PublishOptions{}, func(r session.PublishResult) { acked = r.Err == nil })
		synctest.Wait()
		if acked {
			t.Error("acknowledged before the member's node has the message")
		}
		close(answer)
		synctest.Wait()
		if !acked {
			t.Error("not acknowledged")
		}
	})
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
	w.queues.deliver = func(id message.SessionID, _ queue.Delivery) error {
		if id.ClientID == "full" {
			return queue.ErrFull
		}
		return queue.ErrNoSession
	}
	w.links.answer = func(_ message.NodeID, f sentFrame) (peer.Code, error) {
		if f.Session.ClientID == "remote" {
			return 0, peer.ErrLinkDown
		}
		return peer.CodeAccepted, nil
	}
	for range 8 {
		if r := w.publish(t, &message.Message{Topic: "t", QoS: 2}); r.Err != nil {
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

// If all members are on an unreachable node, the message goes into the spool for that node.
func TestSharedWaitsForANode(t *testing.T) {
	for _, durable := range []bool{true, false} {
		w := newWorld(t, nil)
		if durable {
			w.joinGroup(other, true, "away")
		} else {
			(&neighbours{one: w}).addMember("away", other)
		}
		w.links.answer = func(_ message.NodeID, f sentFrame) (peer.Code, error) {
			if f.RefuseIfOffline {
				return 0, peer.ErrLinkDown
			}
			return peer.CodeAccepted, nil
		}
		if r := w.publish(t, &message.Message{Topic: "t", QoS: 1}); r.Err != nil {
			t.Errorf("durable %v: %v", durable, r.Err)
		}
		if n := len(w.links.sent); n != 2 || w.links.sent[1].RefuseIfOffline || w.links.sent[1].Clean {
			t.Errorf("durable %v: sent %+v", durable, w.links.sent)
		}
		w.links.answer = func(message.NodeID, sentFrame) (peer.Code, error) { return 0, peer.ErrBufferFull }
		if r := w.publish(t, &message.Message{Topic: "t", QoS: 1}); r.Err == nil && durable {
			t.Error("a message that nobody could keep was acknowledged")
		}
	}
}

// If the member refuses a message from the spool, the receiving node redispatches it, because the
// publisher already has its acknowledgement.
func TestSpooledForAMemberThatLeft(t *testing.T) {
	w := newWorld(t, nil)
	w.joinGroup(self, true, "a", "b")
	w.queues.deliver = func(id message.SessionID, _ queue.Delivery) error {
		if id.ClientID == "gone" {
			return queue.ErrNoSession
		}
		return nil
	}
	f := &peer.Direct{Session: clientID("gone"), Group: "g", Filter: "t", Message: &message.Message{Topic: "t", QoS: 2}}
	for _, spooled := range []bool{false, true} {
		var code peer.Code
		f.Spooled = spooled
		w.Receive(context.Background(), peer.Identity{Node: other}, f, func(c peer.Code) { code = c })
		if got := len(w.queues.names()); spooled && (code != peer.CodeAccepted || got != 1) || !spooled && (code != peer.CodeNoSession || got != 0) {
			t.Errorf("spooled %v: answer %v, %d members got it", spooled, code, got)
		}
	}
}

// A member that turns out to be offline gets the message only if no member is online.
func TestSharedOfflineMemberIsTheLastResort(t *testing.T) {
	w := newWorld(t, nil)
	w.joinGroup(self, true, "stale", "live")
	w.queues.deliver = func(id message.SessionID, d queue.Delivery) error {
		if id.ClientID == "stale" && d.RefuseIfOffline {
			return queue.ErrOffline
		}
		return nil
	}
	if got := w.countReceivers(t, 10); got["live"] != 10 {
		t.Errorf("%v", got)
	}
	w.queues.deliver = func(_ message.SessionID, d queue.Delivery) error {
		if d.RefuseIfOffline {
			return queue.ErrOffline
		}
		return nil
	}
	got := w.countReceivers(t, 10)
	if got["live"]+got["stale"] != 10 {
		t.Errorf("%v", got)
	}
}

func TestSharedMemberFollowsItsSession(t *testing.T) {
	w := newWorld(t, func(c *testConfig) { c.Policy = PreferLocal })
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

// redispatch calls Redispatch and waits for its end.
func (w *world) redispatch(t *testing.T, ended string, d queue.Delivery) {
	t.Helper()
	done := make(chan error, 1)
	w.Redispatch(clientID(ended), d, false, func(err error) { done <- err })
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// The unsent messages of a member whose session ended go to another member.
func TestRedispatch(t *testing.T) {
	w := newWorld(t, nil)
	w.joinGroup(self, true, "ended", "other")
	d := queue.Delivery{Message: &message.Message{Topic: "t", QoS: 2}, Group: "g", Filter: "t"}
	for range 4 {
		w.redispatch(t, "ended", d)
	}
	if got := len(w.queues.got["other"]); got != 4 || len(w.queues.got["ended"]) != 0 {
		t.Errorf("the other member got %d of 4", got)
	}
	w.redispatch(t, "other", queue.Delivery{Message: d.Message, Group: "none", Filter: "t"})
	if got := w.counters.sharedNoMember.Value(); got != 1 {
		t.Errorf("%d messages without a member counted", got)
	}
	if err := w.AwaitRedispatched(t.Context()); err != nil {
		t.Error(err)
	}
}

// A message of an ended session waits while no member can store it, or without quorum the members
// are uncertain.
func TestRedispatchGoesOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, nil)
		w.Quorum(false)
		done := false
		w.Redispatch(clientID("ended"), queue.Delivery{Message: &message.Message{Topic: "t", QoS: 2}, Group: "g", Filter: "t"}, false, func(error) { done = true })
		time.Sleep(10 * time.Second)
		synctest.Wait()
		if done {
			t.Error("given up without quorum")
		}
		var failing atomic.Bool
		failing.Store(true)
		w.queues.deliver = func(message.SessionID, queue.Delivery) error {
			if failing.Load() {
				return errors.New("disk is full")
			}
			return nil
		}
		w.joinGroup(self, true, "late")
		w.Quorum(true)
		time.Sleep(10 * time.Second)
		synctest.Wait()
		failing.Store(false)
		time.Sleep(2 * time.Second)
		synctest.Wait()
		if !done || len(w.queues.got["late"]) != 1 {
			t.Errorf("done %v, %v", done, w.queues.names())
		}
	})
}

// Spooled messages for a failed node go to members that are online, unless they are of QoS 2 and the
// node may have sent them to its member.
func TestWaitingGoesToOthers(t *testing.T) {
	for _, c := range []struct {
		online, written bool
		group           string
		qos             byte
		want            int
	}{
		{online: true, group: "g", qos: 1, want: 1},
		{online: true, group: "g", qos: 1, written: true, want: 1},
		{online: true, group: "g", qos: 2, want: 1},
		{online: true, group: "g", qos: 2, written: true},
		{online: true, qos: 1},
		{group: "g", qos: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, nil)
			w.joinGroup(other, false, "away")
			w.joinGroup(self, c.online, "here")
			w.links.down = map[message.NodeID]bool{other: true}
			w.links.answer = func(message.NodeID, sentFrame) (peer.Code, error) { return 0, peer.ErrLinkDown }
			w.links.written = c.written
			w.links.spooled = []peer.Frame{&peer.Direct{Session: clientID("away"), Group: c.group, Filter: "t", Message: &message.Message{Topic: "t", QoS: c.qos}}}
			w.Apply(2, []state.Event{state.MemberChanged{Old: &state.Member{ID: other, Up: true, Incarnation: 1}, New: &state.Member{ID: other, Incarnation: 1}}})
			synctest.Wait()
			if got, taken := len(w.queues.got["here"]), len(w.links.recalled); got != c.want || taken != c.want {
				t.Errorf("%+v: the other member got %d, %d taken out of the spool", c, got, taken)
			}
		})
	}
}

// A shared subscription keeps its identifier and Retain As Published, as ordinary ones do
// [MQTT-3.3.4-3] [MQTT-3.3.1-13].
func TestSharedCarriesItsOptions(t *testing.T) {
	w := newWorld(t, nil)
	for _, rap := range []bool{false, true} {
		w.queues.got = map[string][]queue.Delivery{}
		s := &state.Session{ID: clientID("a"), Owner: 1, Durable: true}
		w.meta.mu.Lock()
		w.meta.sessions[s.ID] = s
		w.meta.mu.Unlock()
		w.Apply(1, []state.Event{state.SharedChanged{Present: true, Member: state.SharedMember{
			Session: s.ID, Node: 1, Group: "g", Inner: "t", Durable: true,
			Subscription: message.Subscription{Filter: "$share/g/t", QoS: 1, Identifier: 7, RetainAsPublished: rap},
		}}})
		w.publish(t, &message.Message{Topic: "t", QoS: 2, Retain: true})
		got := w.queues.got["a"]
		if len(got) != 1 || got[0].QoS != 1 || got[0].Retain != rap || !slices.Equal(got[0].SubscriptionIDs, []uint32{7}) {
			t.Errorf("%v: %+v", rap, got)
		}
	}
}

// A message that another node received before this process started is not redispatched.
func TestRedispatchAfterRestart(t *testing.T) {
	for _, has := range []bool{true, false} {
		w := newWorld(t, nil)
		w.joinGroup(self, true, "here")
		w.joinGroup(other, true, "there")
		w.links.answer = func(_ message.NodeID, f sentFrame) (peer.Code, error) {
			if f.isQuery() && !has {
				return peer.CodeNoSession, nil
			}
			return peer.CodeAccepted, nil
		}
		w.redispatch(t, "", queue.Delivery{Message: &message.Message{Topic: "t", QoS: 2}, Group: "g", Filter: "t", MayRepeat: true})
		given := len(w.queues.got["here"]) + len(w.links.sent) - 1 // one frame is the query
		if (given == 0) != has || given > 1 {
			t.Errorf("the other node has it: %v; given to %d", has, given)
		}
	}
}

func TestGroupOnline(t *testing.T) {
	w := newWorld(t, nil)
	online := func() bool { return w.HasOnlineMember(clientID("a"), "g", "t") }
	w.joinGroup(self, true, "a")
	w.joinGroup(self, false, "b")
	if online() {
		t.Error("nobody else is online")
	}
	w.joinGroup(other, true, "c")
	if !online() || w.HasOnlineMember(clientID("a"), "g", "other") {
		t.Error("one member of this group is online on another node")
	}
	w.links.down[other] = true
	if online() {
		t.Error("its node cannot be reached")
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

// After a wipe of the metadata, a stored message waits until a member of its group has been registered again.
func TestRedispatchWaitsForGroupAfterWipe(t *testing.T) {
	w := newWorld(t, nil)
	d := queue.Delivery{Message: &message.Message{Topic: "t", QoS: 1}, Group: "g", Filter: "t", MayRepeat: true, FormerCluster: 7}
	done := make(chan error, 1)
	w.Redispatch(message.SessionID{}, d, true, func(err error) { done <- err })
	if err := <-done; !errors.Is(err, errGroupNotBack) {
		t.Fatalf("without members: %v", err)
	}
	w.joinGroup(self, true, "back")
	if w.redispatch(t, "", d); len(w.queues.got["back"]) != 1 {
		t.Errorf("the member got %v", w.queues.got["back"])
	}
}

// A refusal may arrive after the copy of the message has gone to another member.
func TestSharedRefusalAfterRedispatch(t *testing.T) {
	w := newWorld(t, nil)
	n := &neighbours{one: w}
	n.addMember("first", other)
	n.addMember("second", other)
	var hasRefused atomic.Bool
	redispatched := make(chan struct{}, 2)
	w.links.answer = func(message.NodeID, sentFrame) (peer.Code, error) {
		if hasRefused.Swap(true) {
			redispatched <- struct{}{}
			return peer.CodeAccepted, nil
		}
		w.copies.OnNodeChanged(other, true)
		<-redispatched
		return peer.CodeNoSession, nil
	}
	if r := w.publish(t, &message.Message{Topic: "t", QoS: 2}); r.Err != nil {
		t.Fatal(r.Err)
	}
	if len(redispatched) > 0 {
		t.Error("the group received the message twice")
	}
}
