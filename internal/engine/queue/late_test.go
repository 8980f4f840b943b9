package queue

import (
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// lateStore lets the test say when the queue hears that a batch is on disk.
type lateStore struct {
	Store
	on      atomic.Bool
	answers chan func()
}

func newLateRig(t *testing.T) (*rig, *lateStore) {
	s := &lateStore{answers: make(chan func(), 10)}
	return newWrappedRig(t, func(inner Store) Store { s.Store = inner; return s }), s
}

func (s *lateStore) Submit(b *msgstore.Batch, done func(error)) bool {
	if !s.on.Load() {
		return s.Store.Submit(b, done)
	}
	return s.Store.Submit(b, func(err error) { s.answers <- func() { done(err) } })
}

// TestIdentifierBeforePublish: a QoS 2 message is sent when its packet identifier is on
// disk, not when only the message is. After a crash in between it would be sent under
// another identifier, and the client would accept it twice.
func TestIdentifierBeforePublish(t *testing.T) {
	r, s := newLateRig(t)
	defer r.stop()
	a, _ := r.attach(unlimited())
	if _, err := r.deliver(0); err != nil { // sent first, so that the next one gets no identifier yet
		t.Fatal(err)
	}
	s.on.Store(true)
	r.seq++
	done := make(chan error, 1)
	r.m.Deliver(sid, Delivery{Message: r.message(2), QoS: 2}, func(err error) { done <- err })
	pull := func() (got []string) {
		for _, o := range a.Pull(nil, 10) {
			got = append(got, string(o.Message.Payload))
		}
		return got
	}
	same := func(when string, want ...string) {
		t.Helper()
		if d := cmp.Diff(want, pull()); d != "" {
			t.Errorf("%s: %s", when, d)
		}
	}
	same("before anything is on disk", "1")
	(<-s.answers)()
	r.must(<-done)
	same("with the message on disk")
	(<-s.answers)()
	same("with its identifier on disk", "2")
	s.on.Store(false)
}

// TestIdentifiersAheadOfTheirTurn: with a full window, the next QoS 2 PUBLISH has its
// identifier on disk before its turn, and is sent without a wait. If the connection ends
// first, the message was never sent, and is no repetition later.
func TestIdentifiersAheadOfTheirTurn(t *testing.T) {
	r, s := newLateRig(t)
	defer r.stop()
	o := unlimited()
	o.MaxInflight = 1
	a, c := r.attach(o)
	for range 3 {
		_, err := r.deliver(2)
		r.must(err)
	}
	first := pullNext(a, c)
	r.must(a.Pubrec(first.PacketID, packet.Success))
	if p := pullNext(a, c); !p.Pubrel {
		t.Fatalf("%+v with a window of 1", p)
	}
	s.on.Store(true)
	r.must(a.Pubcomp(first.PacketID))
	if out := a.Pull(nil, 9); len(out) != 1 || string(out[0].Message.Payload) != "2" {
		t.Errorf("%+v while the disk is busy", out)
	}
	s.on.Store(false)
	(<-s.answers)()
	a, c = r.attach(o)
	if p := pullNext(a, c); !p.Dup {
		t.Errorf("%+v is a repetition", p)
	} else {
		r.must(a.Pubrec(p.PacketID, packet.UnspecifiedError))
	}
	if p := pullNext(a, c); p.Dup || string(p.Message.Payload) != "3" {
		t.Errorf("%+v was never sent", p)
	}
}

// TestOrderAfterEarlyIdentifiers: a message gets a place in the window while others with
// early identifiers are not sent yet. It does not overtake them when the connection ends
// [MQTT-4.6.0].
func TestOrderAfterEarlyIdentifiers(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	o := unlimited()
	o.MaxInflight = 2
	a, c := r.attach(o)
	give := func(n int) {
		for range n {
			_, err := r.deliver(1)
			r.must(err)
		}
	}
	give(3)
	for range 2 {
		r.must(a.Puback(pullNext(a, c).PacketID))
	}
	give(2)
	a, c = r.attach(o)
	if diff := cmp.Diff(numberRange(3, 5), r.drain(a, c, 3)); diff != "" {
		t.Error(diff)
	}
}
