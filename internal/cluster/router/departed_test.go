package router

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// changeSession applies a change of a durable session that subscribes to "t".
func (w *world) changeSession(index uint64, s state.Session) {
	id := clientID("d")
	s.ID, s.Durable = id, true
	w.meta.mu.Lock()
	old := w.meta.sessions[id]
	w.meta.sessions[id] = &s
	w.meta.index = index
	if w.meta.subs[id] == nil {
		w.meta.subs[id] = []message.Subscription{{Filter: "t", QoS: 1}}
	}
	w.meta.mu.Unlock()
	w.Apply(index, []state.Event{state.SessionChanged{Old: old, New: &s}, state.SubscriptionsChanged{Session: id, Added: w.meta.Subscriptions(id)}})
}

// receiveFrame receives a message that another node matched at index. It returns the number of
// copies delivered here and the number forwarded.
func (w *world) receiveFrame(t *testing.T, index uint64) (here, on int) {
	t.Helper()
	w.queues.mu.Lock()
	w.queues.got = map[string][]queue.Delivery{}
	w.queues.mu.Unlock()
	w.links.sent = nil
	code := peer.Code(99)
	w.Receive(context.Background(), peer.Identity{Node: other}, &peer.Publish{Applied: index, Message: &message.Message{Topic: "t", QoS: 1}}, func(c peer.Code) { code = c })
	if code != peer.CodeAccepted {
		t.Errorf("frame of index %d: %v", index, code)
	}
	return len(w.queues.got["d"]), len(w.links.sent)
}

// TestFrameGoesToItsOwner: the index at which a message was matched determines which node delivers
// it to a session that moves, whenever the message arrives.
func TestFrameGoesToItsOwner(t *testing.T) {
	w := newWorld(t, nil)
	source := func(since, until uint64) state.Source {
		return state.Source{Node: self, Since: since, Until: until}
	}
	steps := []struct {
		what    string
		index   uint64
		session state.Session
		// frames has the number of copies delivered here, by index.
		frames map[uint64]int
	}{
		{"is here", 10, state.Session{Owner: self, Since: 10}, map[uint64]int{9: 0, 10: 1, 11: 1}},
		{"has left", 20, state.Session{Owner: other, Since: 20, Sources: []state.Source{source(10, 20)}}, map[uint64]int{9: 0, 10: 1, 19: 1, 20: 0}},
		{"has come back", 30, state.Session{Owner: self, Since: 30, Sources: []state.Source{source(10, 20), {Node: other, Since: 20, Until: 30}}}, map[uint64]int{9: 0, 19: 1, 20: 0, 29: 0, 30: 1}},
		{"everything was handed over", 40, state.Session{Owner: self, Since: 30}, map[uint64]int{19: 0, 29: 0, 30: 1, 40: 1}},
	}
	for _, s := range steps {
		w.changeSession(s.index, s.session)
		for index, want := range s.frames {
			if here, on := w.receiveFrame(t, min(index, s.index)); here != want || on != 0 {
				t.Errorf("%s: a frame of index %d: %d copies here, %d sent on", s.what, index, here, on)
			}
		}
	}
	w.rebuildTables(50, viewOf{w.meta})
	for index, want := range map[uint64]int{29: 0, 30: 1} {
		if here, _ := w.receiveFrame(t, index); here != want {
			t.Errorf("after the view was replaced, a frame of index %d: %d copies", index, here)
		}
	}
}

// TestResumedUntilDisconnect: a client may resume its session on another node and let it end with the
// connection (MQTT 5, no session expiry interval). Until then the session keeps its subscriptions.
func TestResumedUntilDisconnect(t *testing.T) {
	w := newWorld(t, nil)
	w.changeSession(10, state.Session{Owner: other, Since: 10})
	resumed := &state.Session{ID: clientID("d"), Owner: self, Since: 20, Present: true}
	old := w.meta.sessions[clientID("d")]
	w.meta.sessions[clientID("d")], w.meta.index = resumed, 20
	w.Apply(20, []state.Event{state.SessionChanged{Old: old, New: resumed}})
	if here, _ := w.receiveFrame(t, 20); here != 1 {
		t.Errorf("%d copies here", here)
	}
}

// viewOf makes a view of the fake metadata.
type viewOf struct{ f *fakeMeta }

func (v viewOf) Sessions(_ message.SessionID, fn func(*state.Session) bool) {
	for _, s := range v.f.sessions {
		fn(s)
	}
}
func (v viewOf) Session(id message.SessionID) (*state.Session, bool) { return v.f.Session(id) }
func (v viewOf) Subscriptions(id message.SessionID) []message.Subscription {
	return v.f.Subscriptions(id)
}
func (viewOf) CleanRoutes(func(state.Route) bool)           {}
func (viewOf) SharedMembers(func(*state.SharedMember) bool) {}
func (viewOf) AllRetained(func(*message.Packed) bool)       {}

// TestMessageFollowsItsSession: a message whose session moved after the match goes to the new
// owner, and is acknowledged only when the new owner has it.
func TestMessageFollowsItsSession(t *testing.T) {
	w := newWorld(t, nil)
	w.changeSession(10, state.Session{Owner: self, Since: 10})
	w.queues.deliver = func(message.SessionID, queue.Delivery) error {
		// The queue is handed over at this moment.
		w.meta.mu.Lock()
		defer w.meta.mu.Unlock()
		s := *w.meta.sessions[clientID("d")]
		s.Owner, s.Since = other, 20
		w.meta.sessions[clientID("d")] = &s
		return queue.ErrNoSession
	}
	if r := w.publish(t, &message.Message{Topic: "t", QoS: 1}); r.Err != nil {
		t.Error(r.Err)
	}
	if len(w.links.sent) != 1 || w.links.sent[0].Session != clientID("d") || w.links.sent[0].Applied < 20 {
		t.Fatalf("sent %+v", w.links.sent)
	}
	w.changeSession(10, state.Session{Owner: self, Since: 10})
	w.links.answer = func(message.NodeID, sentFrame) (peer.Code, error) { return 0, peer.ErrLinkDown }
	if r := w.publish(t, &message.Message{Topic: "t", QoS: 1}); !errors.Is(r.Err, errNotStored) {
		t.Errorf("acknowledged though nobody has it: %+v", r)
	}
	// A direct frame is forwarded as well.
	w.links.answer, w.links.sent = nil, nil
	var code peer.Code
	w.Receive(context.Background(), peer.Identity{Node: 3}, &peer.Direct{Session: clientID("d"), Group: "g", Message: &message.Message{Topic: "t", QoS: 1}}, func(c peer.Code) { code = c })
	if code != peer.CodeAccepted || len(w.links.sent) != 1 || w.links.sent[0].Group != "g" {
		t.Errorf("%v, sent %+v", code, w.links.sent)
	}
	w.queues.deliver = func(message.SessionID, queue.Delivery) error { return queue.ErrNoSession }
	delete(w.meta.sessions, clientID("d"))
	if r := w.publish(t, &message.Message{Topic: "t", QoS: 1}); r.Err != nil {
		t.Errorf("a session that has ended fails the PUBLISH: %v", r.Err)
	}
}

// TestRetainFlagFollowsASession: a message forwarded to the new owner keeps its retain flag if the
// subscription has Retain As Published [MQTT-3.3.1-13].
func TestRetainFlagFollowsASession(t *testing.T) {
	for _, rap := range []bool{false, true} {
		w := newWorld(t, nil)
		w.meta.subs[clientID("d")] = []message.Subscription{{Filter: "t", QoS: 1, RetainAsPublished: rap}}
		w.Receive(context.Background(), peer.Identity{Node: 3}, &peer.Direct{Session: clientID("d"), QoS: 1, Message: &message.Message{Topic: "t", QoS: 1, Retain: true}}, func(peer.Code) {})
		if got := w.queues.got["d"]; len(got) != 1 || got[0].Retain != rap {
			t.Errorf("as published %v: delivered %+v", rap, got)
		}
	}
}

// TestMark: LastMark returns the highest mark of a node.
func TestMark(t *testing.T) {
	w := newWorld(t, nil)
	waited := make(chan error, 1)
	go func() { waited <- w.AwaitMark(t.Context(), other, 7) }()
	for _, index := range []uint64{5, 7, 6} {
		w.Receive(context.Background(), peer.Identity{Node: other}, &peer.Mark{Index: index}, func(peer.Code) {})
	}
	if err := <-waited; err != nil || w.LastMark(other) != 7 {
		t.Errorf("%v, passed %d", err, w.LastMark(other))
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := w.AwaitMark(ctx, other, 8); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

// TestBarrier: wait returns when the operations that began earlier have ended, and does not wait
// for later ones.
func TestBarrier(t *testing.T) {
	var b barrier
	phase := b.enter()
	done := make(chan error, 1)
	go func() { done <- b.wait(t.Context()) }()
	for b.phase.Load() == 0 {
		runtime.Gosched()
	}
	later := b.enter() // does not delay wait
	select {
	case err := <-done:
		t.Fatalf("passed somebody who is inside: %v", err)
	default:
	}
	b.leave(phase)
	b.leave(later)
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// TestVersion: fn reads the tables of the index that readTables returns, even under concurrent
// changes.
func TestVersion(t *testing.T) {
	var v version
	var mu sync.Mutex // real tables have locks of their own
	var a, b uint64
	get := func(p *uint64) uint64 { mu.Lock(); defer mu.Unlock(); return *p }
	set := func(p *uint64, n uint64) { mu.Lock(); defer mu.Unlock(); *p = n }
	stop := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for n := uint64(1); ; n++ {
			select {
			case <-stop:
				return
			default:
				v.changeTables(n, func() { set(&a, n); set(&b, n) })
			}
		}
	})
	for range 10_000 {
		var x, y uint64
		if index := v.readTables(func() { x, y = get(&a), get(&b) }); x != index || y != index {
			t.Fatalf("read %d and %d at index %d", x, y, index)
		}
	}
	close(stop)
	wg.Wait()
}

// TestFrameWaitsForItsMetadata: a node accepts a frame only after it has applied the index at which
// the frame was matched, because it may own the session from that index on.
func TestFrameWaitsForItsMetadata(t *testing.T) {
	w := newWorld(t, nil)
	w.changeSession(10, state.Session{Owner: other, Since: 10})
	waits := 0
	w.meta.wait = func() error {
		if waits++; waits < 3 {
			return context.DeadlineExceeded
		}
		w.changeSession(20, state.Session{Owner: self, Since: 20, Sources: []state.Source{{Node: other, Since: 10, Until: 20}}})
		return nil
	}
	if here, on := w.receiveFrame(t, 20); here != 1 || on != 0 {
		t.Errorf("%d copies here, %d sent on", here, on)
	}
}
