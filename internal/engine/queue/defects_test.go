package queue

import (
	"errors"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// A clean start must not see what the store has not yet deleted.
func TestCleanStartSeesNothingOfTheFormerQueue(t *testing.T) {
	for range 20 {
		r := newRig(t, true)
		o := Options{MaxOnline: -1, MaxOffline: -1, MaxInflight: 5}
		a, c := r.attach(o)
		for range 20 {
			_, err := r.deliver(1)
			r.must(err)
		}
		pullNext(a, c) // in flight
		q, err := r.m.Open(OpenRequest{
			ID: sid, Epoch: message.Epoch{Cluster: 1, Index: 99}, Durable: true, Clean: true, Expiry: message.NeverExpires, Options: o,
		})
		r.must(err)
		b, err := q.Attach(newConsumer())
		r.must(err)
		if out := b.Pull(nil, 100); len(out) > 0 {
			t.Fatalf("a clean start brought %d old packets, the first %v", len(out), out[0])
		}
		if i := q.Info(); i.Pending+i.Inflight > 0 {
			t.Fatalf("a clean start counts %d waiting and %d in flight", i.Pending, i.Inflight)
		}
		r.stop()
	}
}

// Messages within max_online_messages stay, however often the client disconnects before it
// has received all of them.
func TestOnlineLimitKeepsItsMessagesOverReconnects(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	o := Options{MaxOnline: 20, MaxOffline: -1, MaxInflight: 1}
	r.open(o, false)
	for range 30 {
		_, err := r.deliver(1)
		r.must(err)
	}
	for range 3 {
		a, c := r.attach(o)
		pullNext(a, c)
		a.Detach(DetachOptions{Expiry: message.NeverExpires})
	}
	a, c := r.attach(o)
	if diff := cmp.Diff(numberRange(1, 20), r.drain(a, c, 20)); diff != "" {
		t.Error(diff)
	}
	if i := a.q.Info(); i.Pending != 0 {
		t.Errorf("%d messages are said to wait", i.Pending)
	}
	_, err := r.deliver(1)
	r.must(err)
	if got := r.drain(a, c, 1); got[0] != "31" {
		t.Errorf("got %v", got)
	}
}

// A client that repeats PUBREC and reads nothing costs no memory.
func TestRepeatedPubrecIsAnsweredOnce(t *testing.T) {
	r := newRig(t, false)
	defer r.stop()
	a, c := r.attach(Options{MaxOnline: -1})
	_, err := r.deliver(2)
	r.must(err)
	o := pullNext(a, c)
	for range 1000 {
		r.must(a.Pubrec(o.PacketID, packet.Success))
	}
	if out := a.Pull(nil, 2000); len(out) != 1 || !out[0].Pubrel {
		t.Fatalf("%d packets wait for the client, want one PUBREL", len(out))
	}
	r.must(a.Pubrec(o.PacketID, packet.Success))
	if out := a.Pull(nil, 2000); len(out) != 1 {
		t.Fatalf("%d packets answer a PUBREC after the PUBREL, want one", len(out))
	}
}

// A timer that has fired must not end a session that was resumed meanwhile.
func TestExpiryLosesAgainstAConnection(t *testing.T) {
	r := newRig(t, false)
	defer r.stop()
	o := Options{MaxOnline: -1, MaxOffline: -1}
	a, _ := r.attach(o)
	q := a.q
	a.Detach(DetachOptions{Expiry: 100})
	q.lock()
	timer := q.absence.expiryTimer
	q.mu.Unlock()
	c := newConsumer()
	b, err := q.Attach(c)
	r.must(err)
	if q.onExpiry(&timer) {
		t.Fatal("the session ended under its connection")
	}
	if !b.Detach(DetachOptions{Expiry: 100}) {
		t.Fatal("the connection had lost its queue")
	}
	if r.m.Get(sid) == nil {
		t.Fatal("the session is gone")
	}
	select {
	case reason := <-c.closed:
		t.Fatalf("connection was closed: %v", reason)
	default:
	}
}

// upgrade_outgoing_qos may change while a message of QoS 0 is delivered: the message is
// either stored completely or not at all.
func TestUpgradeBeginsDuringADelivery(t *testing.T) {
	r := newRig(t, true)
	q := r.open(unlimited(), false)
	_, err := q.Attach(newConsumer())
	r.must(err)
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for range 20000 {
				q.Deliver(Delivery{Message: r.message(0), QoS: 1}, func(error) {})
				q.lock()
				o := *q.opts
				o.UpgradeQoS = !o.UpgradeQoS
				q.opts = &o
				q.mu.Unlock()
			}
		})
	}
	wg.Wait()
	r.stop()
}

// TestClosedManagerHasItsSessions: a node that shuts down does not answer ErrNoSession for a
// durable session, as its message would count as delivered.
func TestClosedManagerHasItsSessions(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	q := r.open(unlimited(), false)
	r.m.Close()
	for what, deliver := range map[string]func(Delivery, func(error)){
		"manager": func(d Delivery, done func(error)) { r.m.Deliver(sid, d, done) }, "queue": q.Deliver,
	} {
		var got error
		deliver(Delivery{Message: &message.Message{Topic: "t", QoS: 1}, QoS: 1}, func(err error) { got = err })
		if !errors.Is(got, ErrClosed) {
			t.Errorf("%s: %v", what, got)
		}
	}
}
