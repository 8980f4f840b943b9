package queue

import (
	"errors"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// receivePayloads receives n messages and returns their payloads.
func receivePayloads(a *Attachment, c *consumer, n int) (got []string) {
	for range n {
		got = append(got, string(pullNext(a, c).Message.Payload))
	}
	return got
}

func detachOffline(a *Attachment) { a.Detach(DetachOptions{Expiry: message.NeverExpires}) }

// await returns the messages redispatched so far, once there are n.
func (o *otherMembers) await(n int) []string {
	for {
		o.mu.Lock()
		got := slices.Clone(o.got)
		o.mu.Unlock()
		if len(got) >= n {
			slices.Sort(got)
			return got
		}
		<-o.all
	}
}

// TestRedispatchWhenOffline: when a member of a group goes offline, the group messages never
// sent to it go to another member that is online. Messages that were sent, and those of its
// own subscriptions, stay.
func TestRedispatchWhenOffline(t *testing.T) {
	o := &otherMembers{all: make(chan struct{}, 100)}
	var online atomic.Bool
	r := &rig{t: t, headPage: 8, redispatch: o.redispatch, online: func(but message.SessionID, group, filter string) bool {
		return online.Load() && but == sid && group == "g" && filter == "t"
	}}
	r.disk()
	r.start()
	defer r.stop()
	opts := Options{MaxInflight: 4, MaxOnline: -1, MaxOffline: -1}
	a, c := r.attach(opts)
	r.share(1, 2)
	r.share(2, 18)
	if _, err := r.deliver(2); err != nil { // 21, of its own subscription
		t.Fatal(err)
	}
	r.share(2, 9)
	written := receivePayloads(a, c, 2)
	detachOffline(a)
	a, c = r.attach(opts)
	if got := receivePayloads(a, c, 4); !slices.Equal(got, numberRange(1, 4)) || len(o.all) != 0 {
		t.Errorf("nobody else is online: written %v, then %v; others got %d", written, got, len(o.all))
	}
	online.Store(true)
	detachOffline(a)
	want := append(numberRange(5, 20), numberRange(22, 30)...)
	slices.Sort(want)
	if got := o.await(len(want)); !slices.Equal(got, want) {
		t.Errorf("others got %v, want %v", got, want)
	}
	a, c = r.attach(opts)
	got := receivePayloads(a, c, 4)
	r.must(a.Puback(1))
	if got = append(got, receivePayloads(a, c, 1)...); !slices.Equal(got, []string{"1", "2", "3", "4", "21"}) {
		t.Errorf("the member got %v", got)
	}
	if i := r.m.Get(sid).Info(); i.Pending != 0 || i.Inflight != 4 {
		t.Errorf("%d pending, %d in flight", i.Pending, i.Inflight)
	}
}

// TestNoRedispatchWhenTheClientReturns: messages that waited because no member was
// online stay with a client that connects.
func TestNoRedispatchWhenTheClientReturns(t *testing.T) {
	r, o, online := newGroupRig(t)
	online.Store(true)
	defer r.stop()
	r.open(unlimited(), false)
	r.share(1, 20)
	for r.m.CountRedispatching() > 0 {
		runtime.Gosched()
	}
	if got := o.await(0); len(got) > 0 {
		t.Fatalf("others got %v", got)
	}
	a, c := r.attach(unlimited())
	if got := receivePayloads(a, c, 20); !slices.Equal(got, numberRange(1, 20)) {
		t.Errorf("the client got %v", got)
	}
}

// TestNoRedispatchAfterHandOver: the new owner of a session may have imported the group messages of a part, so the
// former owner must not give them to another member.
func TestNoRedispatchAfterHandOver(t *testing.T) {
	for name, forgetHandOver := range map[string]func(*rig){
		"late registration": func(r *rig) { r.open(unlimited(), false) },
		"restart":           func(r *rig) { r.stop(); r.start() },
	} {
		t.Run(name, func(t *testing.T) {
			r, o, online := newGroupRig(t)
			defer r.stop()
			r.open(unlimited(), false)
			r.m.SetSubscriptions(sid, []string{"$share/g/t"}, func(_ message.SessionID, filter string) (message.Subscription, bool) {
				return message.Subscription{Filter: filter}, true
			})
			r.share(2, 5)
			r.hasMoved.Store(true)
			if part, err := r.m.HandOverPart(t.Context(), sid, 0, 10, r.hasMoved.Load); err != nil || len(part.Entries) != 5 {
				t.Fatalf("handed over %d messages: %v", len(part.Entries), err)
			}
			forgetHandOver(r)
			online.Store(true)
			r.m.RedispatchOffline()
			for r.m.CountRedispatching() > 0 {
				runtime.Gosched()
			}
			if got := o.await(0); len(got) > 0 {
				t.Errorf("other members got %v", got)
			}
		})
	}
}

// TestRedispatchOverRestart: a message that was moved from its session goes to another member,
// even if the process ends or the client returns before one has it. The end of the process
// counts as the end of a connection.
func TestRedispatchOverRestart(t *testing.T) {
	o := &otherMembers{fail: ErrClosed, all: make(chan struct{}, 1000)}
	r := &rig{t: t, headPage: 8, redispatch: o.redispatch, online: func(message.SessionID, string, string) bool { return true }}
	r.disk()
	r.start()
	opts := Options{MaxInflight: 2, MaxOnline: -1, MaxOffline: -1}
	a, c := r.attach(opts)
	r.m.SetSubscriptions(sid, []string{"$share/g/t"}, func(_ message.SessionID, filter string) (message.Subscription, bool) {
		return message.Subscription{Filter: filter}, true
	})
	r.share(2, 20)
	receivePayloads(a, c, 2)
	detachOffline(a)
	<-o.all
	a, c = r.attach(opts)
	if got := receivePayloads(a, c, 2); !slices.Equal(got, numberRange(1, 2)) {
		t.Errorf("the client got %v when it was back", got)
	}
	r.share(2, 5)
	r.stop()
	o.mu.Lock()
	o.fail = nil
	o.mu.Unlock()
	r.start()
	defer r.stop()
	r.m.RedispatchOffline()
	want := numberRange(3, 25)
	slices.Sort(want)
	if got := o.await(len(want)); !slices.Equal(got, want) {
		t.Errorf("others got %v, want %v", got, want)
	}
	for r.m.CountRedispatching() > 0 {
		runtime.Gosched()
	}
}

// TestRedispatchFromFullLIFOQueue: a full lifo queue drops its oldest messages while others
// are redispatched. Neither may take a message that the other has taken and that is still on
// disk: it would be counted twice, and another one would never be read.
func TestRedispatchFromFullLIFOQueue(t *testing.T) {
	o := &otherMembers{all: make(chan struct{}, 100)}
	var dropped []string
	r := &rig{
		t: t, headPage: 8, redispatch: o.redispatch, online: func(message.SessionID, string, string) bool { return true },
		dropped: func(_ message.SessionID, m *message.Message, _ byte, _ string) {
			dropped = append(dropped, string(m.Payload))
		},
	}
	r.disk()
	r.start()
	defer r.stop()
	opts := Options{LIFO: true, MaxOnline: -1, MaxOffline: 3}
	q := r.open(opts, false)
	r.share(1, 2)
	own := func() {
		r.seq++
		r.m.Deliver(sid, Delivery{Message: r.message(1), QoS: 1}, func(error) {})
	}
	own() // 3
	r.must(q.flush(t.Context()))
	s := r.hold()
	s.on.Store(true)
	q.redispatchOffline()
	flushed := <-s.batches
	own() // 4 instead of 1
	stored := <-s.batches
	flushed()
	moved := <-s.batches // 2
	own()
	own() // 6 instead of 3
	stored()
	moved()
	s.release()
	if got := o.await(1); !slices.Equal(got, []string{"2"}) {
		t.Errorf("others got %v", got)
	}
	for r.m.CountRedispatching() > 0 {
		runtime.Gosched()
	}
	a, c := r.attach(opts)
	if got := receivePayloads(a, c, 3); !slices.Equal(got, []string{"6", "5", "4"}) || !slices.Equal(dropped, []string{"1", "3"}) {
		t.Errorf("the client got %v, dropped were %v", got, dropped)
	}
}

// TestPassOnDuringAnother: members that become reachable during a RedispatchOffline are found by the
// next one, even if the first has not ended.
func TestPassOnDuringAnother(t *testing.T) {
	o := &otherMembers{all: make(chan struct{}, 100)}
	r := &rig{t: t, headPage: 8, redispatch: o.redispatch}
	r.disk()
	r.start()
	r.open(unlimited(), false)
	r.m.SetSubscriptions(sid, []string{"$share/g/t"}, func(_ message.SessionID, filter string) (message.Subscription, bool) {
		return message.Subscription{Filter: filter}, true
	})
	r.share(2, 2)
	r.stop()
	looked := false
	r.online = func(message.SessionID, string, string) bool {
		if r.m.CountRedispatching() == 0 {
			t.Error("a node that leaves would not wait")
		}
		was := looked
		if looked = true; !was {
			r.m.RedispatchOffline()
		}
		return was
	}
	r.start()
	defer r.stop()
	r.m.RedispatchOffline()
	if got := o.await(2); !slices.Equal(got, numberRange(1, 2)) {
		t.Errorf("others got %v", got)
	}
}

// watchedStore counts reads, and refuses the next batch on demand.
type watchedStore struct {
	Store
	reads  atomic.Int32
	refuse atomic.Bool
}

func (s *watchedStore) ReadQueue(id message.SessionID, from uint64, limit int) ([]msgstore.Stored, error) {
	s.reads.Add(1)
	return s.Store.ReadQueue(id, from, limit)
}

func (s *watchedStore) Commit(b *msgstore.Batch, done func(error)) {
	if s.refuse.Swap(false) {
		done(errors.New("no"))
		return
	}
	s.Store.Commit(b, done)
}

// TestRefusedRedispatch: if the store refuses to move messages, they stay in the session,
// and repetitions from their publisher are still recognised.
func TestRefusedRedispatch(t *testing.T) {
	var s watchedStore
	var asked atomic.Int32
	r := &rig{t: t, headPage: 8, redispatch: (&otherMembers{all: make(chan struct{}, 10)}).redispatch}
	r.online = func(message.SessionID, string, string) bool {
		s.refuse.Store(asked.Add(1) == 2) // the first time nothing is taken yet
		return true
	}
	r.disk()
	r.start()
	defer r.stop()
	s.Store, r.m.cfg.Store = r.store, &s
	a, _ := r.attach(unlimited())
	r.seq++
	give := func() {
		done := make(chan error, 1)
		r.m.Deliver(sid, Delivery{Message: r.message(2), QoS: 2, Group: "g", Filter: "t", MayRepeat: true}, func(err error) { done <- err })
		r.must(<-done)
	}
	give()
	detachOffline(a)
	for r.m.CountRedispatching() > 0 {
		runtime.Gosched()
	}
	give()
	if n := r.m.Get(sid).Info().Pending; n != 1 {
		t.Errorf("%d messages wait", n)
	}
}

// TestNobodyElseIsOnline: the queue of a member that goes offline is not read if no other
// member is online.
func TestNobodyElseIsOnline(t *testing.T) {
	var s watchedStore
	r := &rig{t: t, headPage: 8, online: func(message.SessionID, string, string) bool { return false }}
	r.disk()
	r.start()
	defer r.stop()
	s.Store, r.m.cfg.Store = r.store, &s
	a, _ := r.attach(unlimited())
	r.share(1, 20)
	before := s.reads.Load()
	detachOffline(a)
	for r.m.CountRedispatching() > 0 {
		runtime.Gosched()
	}
	if n := s.reads.Load() - before; n != 0 {
		t.Errorf("the queue was read %d times", n)
	}
}

// TestRedispatchWhenAnotherMemberComes: messages that wait for an offline member go to one that
// comes online later. The queue is read again only if group messages have arrived since.
func TestRedispatchWhenAnotherMemberComes(t *testing.T) {
	var s watchedStore
	var online atomic.Bool
	o := &otherMembers{all: make(chan struct{}, 100)}
	r := &rig{t: t, headPage: 8, redispatch: o.redispatch, online: func(message.SessionID, string, string) bool { return online.Load() }}
	r.disk()
	r.start()
	defer r.stop()
	s.Store, r.m.cfg.Store = r.store, &s
	a, _ := r.attach(unlimited())
	detachOffline(a)
	r.share(1, 10)
	r.share(2, 10)
	if _, err := r.deliver(1); err != nil { // 21, of its own subscription
		t.Fatal(err)
	}
	come := func() int32 {
		before := s.reads.Load()
		done := make(chan struct{})
		r.m.RedispatchSessions([]message.SessionID{sid, {ClientID: "unknown"}}, func() { close(done) })
		<-done
		for r.m.CountRedispatching() > 0 {
			runtime.Gosched()
		}
		return s.reads.Load() - before
	}
	online.Store(true)
	if come(); len(o.await(0)) != 0 {
		t.Error("passed on before it is known who is in the group")
	}
	r.m.RedispatchOffline()
	want := numberRange(1, 20)
	slices.Sort(want)
	if got := o.await(20); !slices.Equal(got, want) {
		t.Errorf("others got %v, want %v", got, want)
	}
	for r.m.CountRedispatching() > 0 {
		runtime.Gosched()
	}
	if n := come(); n != 0 {
		t.Errorf("the queue was read %d times for nothing", n)
	}
	r.share(1, 1) // 22
	if come(); !slices.Contains(o.await(21), "22") {
		t.Error("what came since was not passed on")
	}
	if n := r.m.Get(sid).Info().Pending; n != 1 {
		t.Errorf("%d messages wait, want its own", n)
	}
}

// TestGroupMessagesOfEarlierStay: a session returns to this node, which still has group messages for it.
// Other members get them when the session ends, and after a restart when they are online.
func TestGroupMessagesOfEarlierStay(t *testing.T) {
	for _, restart := range []bool{false, true} {
		r, o, online := newGroupRig(t)
		open := func() {
			_, err := r.m.Open(OpenRequest{
				ID: sid, Durable: true, Expiry: message.NeverExpires, Options: unlimited(),
				Subscriptions: func() []message.Subscription { return []message.Subscription{{Filter: "$share/g/t", QoS: 2}} },
			})
			r.must(err)
		}
		open()
		r.share(1, 3)
		r.m.Expect(sid)
		open()
		if restart {
			r.restart()
			online.Store(true)
			r.m.RedispatchOffline()
		} else {
			r.m.Delete(sid)
		}
		if got := o.await(3); !slices.Equal(got, numberRange(1, 3)) {
			t.Errorf("restart %v: others got %v", restart, got)
		}
		r.stop()
	}
}
