package router

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/goleak"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/cluster/membership/stage"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/test/storetest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	self  = message.NodeID(1)
	other = message.NodeID(2)
)

func clientID(id string) message.SessionID { return message.SessionID{ClientID: id} }

type fakeLinks struct {
	isStarting atomic.Bool // for fakeCluster
	answer     func(to message.NodeID, f sentFrame) (peer.Code, error)
	down       map[message.NodeID]bool
	asked      int // number of calls of IsUp
	linked     []message.NodeID
	mu         sync.Mutex
	sent       []sentFrame
	// envelopes carries offers and notes to the other node; see withPair.
	envelopes chan envelope
}

// sentFrame is a frame of any type. Most tests look at frames for one session, whose fields it has.
type sentFrame struct {
	peer.Direct
	frame peer.Frame
}

func (f *fakeLinks) send(to message.NodeID, frame peer.Frame) (peer.Code, error) {
	fr := sentFrame{frame: frame}
	if d, ok := frame.(*peer.Direct); ok {
		fr.Direct = *d
	}
	f.mu.Lock()
	f.sent = append(f.sent, fr)
	f.mu.Unlock()
	if f.answer != nil {
		return f.answer(to, fr)
	}
	return peer.CodeAccepted, nil
}

func (f *fakeLinks) TrySend(to message.NodeID, fr peer.Frame, _ wake.Waker, reply peer.Reply) error {
	code, err := f.send(to, fr)
	if errors.Is(err, peer.ErrLinkDown) {
		return err
	}
	reply.Answer(code, err, wake.Waker{})
	return nil
}

func (f *fakeLinks) Forward(to message.NodeID, fr peer.Publish, reply peer.Reply) {
	code, err := f.send(to, &fr)
	reply.Answer(code, err, wake.Waker{})
}

func (f *fakeLinks) IsUp(n message.NodeID) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.asked++
	return !f.down[n]
}

func (f *fakeLinks) Linked() []message.NodeID { return f.linked }

// fakeMeta is metadata in memory that applies each command at once, like a cluster of one node.
type fakeMeta struct {
	mu             sync.Mutex
	index          uint64
	sessions       map[message.SessionID]*state.Session
	subs           map[message.SessionID][]message.Subscription
	proposals      []string
	batches        []int // number of routes in each command
	observer       meta.Observer
	fail           error
	blockRoutes    chan struct{} // not nil: SetRoutes blocks until it is closed
	blocked        int           // number of blocked calls
	settled        bool          // result of HasCommittedRetainedAt
	visible        func()        // not nil: called by WaitVisible
	awaited        uint64        // last index given to WaitVisible
	subscribeLimit int           // not 0: Subscribe fails after so many subscriptions
}

func (f *fakeMeta) Applied() uint64 { f.mu.Lock(); defer f.mu.Unlock(); return f.index }

func (*fakeMeta) Stage() stage.Stage { return stage.Settled }

func (f *fakeMeta) HasCommittedRetainedAt(uint64) bool { return f.settled }

func (*fakeMeta) AwaitVoters(context.Context, uint64) {}

func (f *fakeMeta) WaitVisible(_ context.Context, index uint64) error {
	f.mu.Lock()
	f.awaited = index
	f.mu.Unlock()
	if f.visible != nil {
		f.visible()
	}
	return nil
}

func (f *fakeMeta) Cluster() message.ClusterID { return 0 }

func (*fakeMeta) Member(id message.NodeID) (*state.Member, bool) {
	return &state.Member{ID: id, Up: true}, true
}

// Session returns a session connected to this node for each id that the test has not set.
func (f *fakeMeta) Session(id message.SessionID) (*state.Session, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if s, ok := f.sessions[id]; ok {
		return s, s != nil
	}
	return &state.Session{ID: id, Owner: self}, true
}

func (f *fakeMeta) Subscriptions(id message.SessionID) []message.Subscription {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.subs[id]
}

func (f *fakeMeta) CountSubscriptions(id message.SessionID) int { return len(f.Subscriptions(id)) }

func (f *fakeMeta) Subscription(id message.SessionID, filter string) (message.Subscription, bool) {
	for _, s := range f.Subscriptions(id) {
		if s.Filter == filter {
			return s, true
		}
	}
	return message.Subscription{}, false
}

func (f *fakeMeta) propose(what string, ev ...state.Event) (uint64, error) {
	f.mu.Lock()
	if f.fail != nil {
		defer f.mu.Unlock()
		return 0, f.fail
	}
	f.index++
	f.proposals = append(f.proposals, what)
	index := f.index
	f.mu.Unlock()
	f.observer.Apply(index, ev)
	return index, nil
}

func (f *fakeMeta) Subscribe(_ context.Context, id message.SessionID, _ message.Epoch, subs []message.Subscription, _ meta.Options) ([]bool, uint64, error) {
	existed := make([]bool, len(subs))
	f.mu.Lock()
	for i, s := range subs {
		existed[i] = slices.ContainsFunc(f.subs[id], func(o message.Subscription) bool { return o.Filter == s.Filter })
	}
	if f.subscribeLimit > 0 {
		subs = subs[:f.subscribeLimit]
	}
	f.subs[id] = append(f.subs[id], subs...)
	f.mu.Unlock()
	index, err := f.propose("subscribe", state.SubscriptionsChanged{Session: id, Added: subs})
	if f.subscribeLimit > 0 {
		return existed[:f.subscribeLimit], index, meta.ErrNoQuorum
	}
	return existed, index, err
}

func (f *fakeMeta) Unsubscribe(_ context.Context, id message.SessionID, _ message.Epoch, filters []string, _ meta.Options) ([]bool, uint64, error) {
	index, err := f.propose("unsubscribe", state.SubscriptionsChanged{Session: id, Removed: filters})
	return make([]bool, len(filters)), index, err
}

func (f *fakeMeta) SetRoutes(_ context.Context, _ string, filters []string, _ meta.Options) (uint64, error) {
	if f.blockRoutes != nil {
		f.mu.Lock()
		f.blocked++
		f.mu.Unlock()
		<-f.blockRoutes
	}
	return f.routes("set ", filters)
}

func (f *fakeMeta) ClearRoutes(_ context.Context, _ string, filters []string, _ meta.Options) (uint64, error) {
	return f.routes("clear ", filters)
}

func (f *fakeMeta) routes(what string, filters []string) (uint64, error) {
	f.mu.Lock()
	f.batches = append(f.batches, len(filters))
	f.mu.Unlock()
	var index uint64
	for _, filter := range filters {
		var err error
		if index, err = f.propose(what + filter); err != nil {
			return 0, err
		}
	}
	return index, nil
}

func (f *fakeMeta) JoinShared(_ context.Context, id message.SessionID, _ message.Epoch, sub message.Subscription, _ meta.Options) (uint64, error) {
	member := state.SharedMember{Session: id, Node: self, Group: "g", Inner: "t", Subscription: sub}
	return f.propose("join "+sub.Filter, state.SharedChanged{Present: true, Member: member})
}

func (f *fakeMeta) LeaveShared(_ context.Context, _ message.SessionID, filter string, _ meta.Options) (uint64, error) {
	return f.propose("leave " + filter)
}

func (f *fakeMeta) SetRetained(_ context.Context, m *message.Message, _ meta.Options) (uint64, error) {
	if f.blockRoutes != nil {
		<-f.blockRoutes
	}
	return f.propose("retain "+m.Topic, state.RetainedChanged{Topic: m.Topic, Message: new(message.Pack(m, nil))})
}

func (f *fakeMeta) DeleteRetained(_ context.Context, _, topic string, _ meta.Options) (uint64, error) {
	return f.propose("forget "+topic, state.RetainedChanged{Topic: topic})
}

// testConfig has the settings beside the configuration, so that a test can change both.
type testConfig struct {
	Config
	Settings
}

// world is a router with the real engine, and fake metadata and links.
type world struct {
	*Router
	settings *Settings
	t        testing.TB
	replica  *storetest.Replica
	clients  map[message.SessionID]*queue.Attachment
	got      map[string][]queue.Out
	links    *fakeLinks
	meta     *fakeMeta
}

func newWorld(t testing.TB, change func(*testConfig)) *world {
	t.Helper()
	w := &world{
		t: t, clients: map[message.SessionID]*queue.Attachment{}, got: map[string][]queue.Out{},
		links: &fakeLinks{down: map[message.NodeID]bool{}},
		meta:  &fakeMeta{sessions: map[message.SessionID]*state.Session{}, subs: map[message.SessionID][]message.Subscription{}},
	}
	cfg := &testConfig{
		Config: Config{
			Self: self, Cluster: fakeCluster{w.links}, Losses: loss.New(1), Links: w.links,
			Metadata: w.meta, Subscriptions: w.meta, Routes: w.meta, Retained: w.meta,
			Metrics: metrics.New(), Logger: slog.New(slog.DiscardHandler),
		},
		Settings: Settings{Policy: dispatch.Random},
	}
	if change != nil {
		change(cfg)
	}
	w.settings = &cfg.Settings
	cfg.Config.Settings = func() *Settings { return w.settings }
	w.openEngine(cfg.Config)
	w.meta.observer = w.Router
	w.Quorum(true)
	t.Cleanup(w.Close)
	return w
}

// publish routes a message and returns the result, which the fakes deliver at once.
func (w *world) publish(t *testing.T, m *message.Message) session.PublishResult {
	t.Helper()
	done := make(chan session.PublishResult, 1)
	w.Publish(m, session.PublishOptions{}, func(r session.PublishResult) { done <- r })
	select {
	case r := <-done:
		return r
	case <-time.After(5 * time.Second):
		t.Fatal("the message was never completed")
		panic("unreachable")
	}
}

func (w *world) subscribe(t *testing.T, id string, subs ...message.Subscription) {
	t.Helper()
	w.connect(clientID(id), false)
	res, err := w.Subscribe(context.Background(), session.Subject{ID: clientID(id)}, subs)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range res {
		if r.Err != nil {
			t.Fatal(r.Err)
		}
	}
}

func TestOverlappingSubscriptionsMakeOneCopy(t *testing.T) {
	w := newWorld(t, nil)
	w.subscribe(t, "c", message.Subscription{Filter: "a/+", QoS: 0, Identifier: 1},
		message.Subscription{Filter: "a/#", QoS: 2, Identifier: 2, RetainAsPublished: true}, message.Subscription{Filter: "x", QoS: 1})
	if r := w.publish(t, &message.Message{Topic: "a/b", QoS: 2}); r.Matched != 1 || r.Err != nil {
		t.Errorf("%+v", r)
	}
	got := w.received()["c"]
	if len(got) != 1 {
		t.Fatalf("%d copies", len(got))
	}
	slices.Sort(got[0].SubscriptionIDs)
	if got[0].QoS != 2 || !slices.Equal(got[0].SubscriptionIDs, []uint32{1, 2}) {
		t.Errorf("QoS %d, identifiers %v", got[0].QoS, got[0].SubscriptionIDs)
	}
}

func TestManySubscribersGetOneCopyEach(t *testing.T) {
	w := newWorld(t, nil)
	const n = 100
	for i := range n {
		id := string(rune('A' + i))
		w.subscribe(t, id, message.Subscription{Filter: "t"}, message.Subscription{Filter: "+", QoS: 1})
	}
	if r := w.publish(t, &message.Message{Topic: "t", QoS: 1}); r.Matched != n {
		t.Errorf("matched %d", r.Matched)
	}
	for id, d := range w.received() {
		if len(d) != 1 || d[0].QoS != 1 {
			t.Errorf("%s: %v", id, d)
		}
	}
}

func TestNoLocalKeepsAMessageFromItsPublisherOnly(t *testing.T) {
	w := newWorld(t, nil)
	w.subscribe(t, "p", message.Subscription{Filter: "t", NoLocal: true})
	w.subscribe(t, "q", message.Subscription{Filter: "t", NoLocal: true})
	w.publish(t, &message.Message{Topic: "t", Publisher: "p"})
	if got := w.names(); !slices.Equal(got, []string{"q"}) {
		t.Errorf("delivered to %v", got)
	}
}

// No Local concerns one subscription. An overlapping subscription of the same client without it
// still matches.
func TestNoLocalIsOfOneSubscription(t *testing.T) {
	w := newWorld(t, nil)
	w.subscribe(t, "p", message.Subscription{Filter: "t/+", NoLocal: true, QoS: 2, Identifier: 1}, message.Subscription{Filter: "t/#", QoS: 1, Identifier: 2})
	w.publish(t, &message.Message{Topic: "t/1", Publisher: "p", QoS: 2})
	w.publish(t, &message.Message{Topic: "t/2", Publisher: "q", QoS: 2})
	got := w.received()["p"]
	for _, d := range got {
		slices.Sort(d.SubscriptionIDs)
	}
	if len(got) != 2 || got[0].QoS != 1 || !slices.Equal(got[0].SubscriptionIDs, []uint32{2}) || got[1].QoS != 2 ||
		!slices.Equal(got[1].SubscriptionIDs, []uint32{1, 2}) {
		t.Errorf("%+v", got)
	}
}

func TestCleanSessionsShareOneRoute(t *testing.T) {
	w := newWorld(t, nil)
	w.subscribe(t, "a", message.Subscription{Filter: "t"})
	w.subscribe(t, "b", message.Subscription{Filter: "t"})
	for _, id := range []string{"a", "b"} {
		ok, err := w.Unsubscribe(context.Background(), session.Subject{ID: clientID(id)}, []string{"t", "none"})
		if err != nil || !slices.Equal(ok, []bool{true, false}) {
			t.Errorf("%s: %v %v", id, ok, err)
		}
	}
	if d := cmp.Diff([]string{"set t", "clear t"}, w.meta.proposals); d != "" {
		t.Error(d)
	}
	if w.tables.countEntries() != 0 {
		t.Errorf("%d entries are left", w.tables.countEntries())
	}
}

func TestARouteThatCannotBeSetIsRefusedAndTriedAgain(t *testing.T) {
	w := newWorld(t, nil)
	w.meta.fail = meta.ErrNoQuorum
	res, err := w.Subscribe(context.Background(), session.Subject{ID: clientID("a")}, []message.Subscription{{Filter: "t"}})
	if err != nil || !errors.Is(res[0].Err, session.ErrNotReady) {
		t.Fatalf("%v %v", res, err)
	}
	w.meta.mu.Lock()
	w.meta.fail = nil
	w.meta.mu.Unlock()
	w.subscribe(t, "a", message.Subscription{Filter: "t"})
	if r := w.publish(t, &message.Message{Topic: "t"}); r.Matched != 1 {
		t.Errorf("matched %d", r.Matched)
	}
	if !slices.Contains(w.meta.proposals, "set t") {
		t.Errorf("proposed %v", w.meta.proposals)
	}
}

func TestDurableSubscriptionsFollowTheRegistry(t *testing.T) {
	w := newWorld(t, nil)
	id := clientID("d")
	w.meta.sessions[id] = &state.Session{ID: id, Owner: self, Durable: true}
	if _, err := w.Subscribe(context.Background(), session.Subject{ID: id, Durable: true}, []message.Subscription{{Filter: "t", QoS: 1}}); err != nil {
		t.Fatal(err)
	}
	if r := w.publish(t, &message.Message{Topic: "t"}); r.Matched != 1 {
		t.Fatalf("matched %d", r.Matched)
	}
	old := w.meta.sessions[id]
	w.meta.sessions[id] = &state.Session{ID: id, Owner: other, Durable: true}
	w.Apply(9, []state.Event{state.SessionChanged{Old: old, New: w.meta.sessions[id]}})
	w.forget()
	if r := w.publish(t, &message.Message{Topic: "t"}); r.Matched != 1 || len(w.links.sent) != 1 || len(w.received()) > 0 {
		t.Errorf("a session that moved away does not get its messages on its new node: %+v", r)
	}
	w.Apply(10, []state.Event{state.SessionChanged{Old: w.meta.sessions[id], New: old}})
	if r := w.publish(t, &message.Message{Topic: "t"}); r.Matched != 1 {
		t.Errorf("a session that came back does not match: %d", r.Matched)
	}
}

func TestOneCopyGoesToEachRemoteNode(t *testing.T) {
	w := newWorld(t, nil)
	w.Apply(1, []state.Event{
		state.RouteChanged{Filter: "a/+", Node: other, Present: true},
		state.RouteChanged{Filter: "a/#", Node: other, Present: true},
		state.RouteChanged{Filter: "a/b", Node: self, Present: true},
	})
	if r := w.publish(t, &message.Message{Topic: "a/b", QoS: 1}); r.Matched != 1 || len(w.links.sent) != 1 {
		t.Errorf("%+v, %d frames", r, len(w.links.sent))
	}
}

func TestAFailedNodeFailsQoS1AndNotQoS0(t *testing.T) {
	w := newWorld(t, nil)
	w.links.answer = func(message.NodeID, sentFrame) (peer.Code, error) { return 0, peer.ErrBufferFull }
	w.Apply(1, []state.Event{state.RouteChanged{Filter: "t", Node: other, Present: true}})
	if r := w.publish(t, &message.Message{Topic: "t", QoS: 1}); !errors.Is(r.Err, peer.ErrBufferFull) {
		t.Errorf("QoS 1: %v", r.Err)
	}
	if r := w.publish(t, &message.Message{Topic: "t"}); r.Err != nil {
		t.Errorf("QoS 0: %v", r.Err)
	}
}

func TestWithoutQuorumOnlyWhoMayPublishes(t *testing.T) {
	w := newWorld(t, nil)
	w.Quorum(false)
	if r := w.publish(t, &message.Message{Topic: "t"}); !errors.Is(r.Err, session.ErrNotReady) {
		t.Errorf("%v", r.Err)
	}
	done := make(chan session.PublishResult, 1)
	for _, o := range []session.PublishOptions{{AllowNetsplit: true}, {IsRepeat: true}} {
		w.Publish(&message.Message{Topic: "t"}, o, func(r session.PublishResult) { done <- r })
		if r := <-done; r.Err != nil {
			t.Errorf("%v", r.Err)
		}
	}
}

func TestRetained(t *testing.T) {
	w := newWorld(t, func(c *testConfig) { c.MaxRetainedMessage = 4 })
	w.publish(t, &message.Message{Topic: "a/b", Payload: []byte("one"), Retain: true, QoS: 1})
	w.publish(t, &message.Message{Topic: "a/c", Payload: []byte("large"), Retain: true, QoS: 1})
	w.publish(t, &message.Message{Topic: "a/d", Payload: []byte("old"), Retain: true, QoS: 1, Expires: 1})
	var got []string
	w.Retained("", "a/+", func(m *message.Packed) { got = append(got, m.Topic()) })
	if !slices.Equal(got, []string{"a/b"}) {
		t.Errorf("retained %v", got)
	}
	if n, bytes := w.tables.countRetained(), w.tables.retainedBytes.Load(); n != 2 || bytes == 0 {
		t.Errorf("%d messages, %d bytes", n, bytes)
	}
	w.publish(t, &message.Message{Topic: "a/b", Retain: true, QoS: 1})
	w.publish(t, &message.Message{Topic: "a/d", Retain: true, QoS: 1})
	if n, bytes := w.tables.countRetained(), w.tables.retainedBytes.Load(); n != 0 || bytes != 0 {
		t.Errorf("after the deletes: %d messages, %d bytes", n, bytes)
	}
}

func TestMaxRetainedMessageSize(t *testing.T) {
	for _, limit := range []int{0, 1, 1000} {
		r := metrics.New()
		w := newWorld(t, func(c *testConfig) { c.MaxRetainedMessage, c.Metrics = limit, r })
		w.subscribe(t, "c", message.Subscription{Filter: "#", QoS: 1})
		kept := 1000
		if limit > 0 {
			kept = limit
		}
		w.publish(t, &message.Message{Topic: "fits", Payload: make([]byte, kept), Retain: true, QoS: 1})
		w.publish(t, &message.Message{Topic: "more", Payload: make([]byte, kept+1), Retain: true, QoS: 1})
		want, refused := []string{"fits"}, int64(1)
		if limit == 0 {
			want, refused = []string{"fits", "more"}, 0
		}
		var got []string
		w.Retained("", "#", func(m *message.Packed) { got = append(got, m.Topic()) })
		slices.Sort(got)
		if !slices.Equal(got, want) || len(w.received()["c"]) != 2 { // a message that is not retained is still delivered
			t.Errorf("%d: retained %v, %d delivered", limit, got, len(w.received()["c"]))
		}
		for _, s := range r.Samples() {
			if s.Name == "retain_message_too_large" && s.Value != refused {
				t.Errorf("%d: counted %d", limit, s.Value)
			}
		}
	}
}

func TestForgetAndReassert(t *testing.T) {
	w := newWorld(t, nil)
	w.subscribe(t, "a", message.Subscription{Filter: "t"}, message.Subscription{Filter: "$share/g/t"})
	w.AnnounceAgain()
	w.RemoveClean(clientID("a"))
	w.wg.Wait()
	if w.tables.lookup("").clean.Entries() != 0 {
		t.Error("the session still has subscriptions here")
	}
	w.meta.mu.Lock()
	defer w.meta.mu.Unlock()
	if last := w.meta.proposals[len(w.meta.proposals)-1]; last != "clear t" && !slices.Contains(w.meta.proposals, "clear t") {
		t.Errorf("proposed %v", w.meta.proposals)
	}
}

// A SUBSCRIBE with many filters is applied in parts, and later parts may fail.
func TestSubscribeInPart(t *testing.T) {
	w := newWorld(t, nil)
	w.meta.subscribeLimit = 1
	got, err := w.Subscribe(t.Context(), session.Subject{ID: clientID("d"), Durable: true}, []message.Subscription{{Filter: "a"}, {Filter: "b"}})
	if err != nil || len(got) != 2 || got[0].Err != nil || !errors.Is(got[1].Err, session.ErrNotReady) {
		t.Errorf("%+v, %v", got, err)
	}
}
