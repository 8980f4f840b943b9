package queue

import (
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// lateStore lets the test say when the queue hears that a batch is on disk.
type lateStore struct {
	Store
	on      atomic.Bool
	answers chan func()
}

func (s *lateStore) Commit(b *msgstore.Batch, done func(error)) {
	if !s.on.Load() {
		s.Store.Commit(b, done)
		return
	}
	s.Store.Commit(b, func(err error) { s.answers <- func() { done(err) } })
}

// TestIdentifierBeforePublish: a QoS 2 message is sent when its packet identifier is on
// disk, not when only the message is. After a crash in between it would be sent under
// another identifier, and the client would accept it twice.
func TestIdentifierBeforePublish(t *testing.T) {
	r := &rig{t: t, headPage: 8, late: &lateStore{answers: make(chan func(), 10)}}
	r.disk()
	r.start()
	defer r.stop()
	a, _ := r.attach(unlimited())
	if _, err := r.deliver(0); err != nil { // sent first, so that the next one gets no identifier yet
		t.Fatal(err)
	}
	r.late.on.Store(true)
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
	(<-r.late.answers)()
	r.must(<-done)
	same("with the message on disk")
	(<-r.late.answers)()
	same("with its identifier on disk", "2")
	r.late.on.Store(false)
}

// TestIdentifiersAheadOfTheirTurn: with a full window, the next QoS 2 PUBLISH has its
// identifier on disk before its turn, and is sent without a wait. If the connection ends
// first, the message was never sent, and is no repetition later.
func TestIdentifiersAheadOfTheirTurn(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	o := unlimited()
	o.MaxInflight = 1
	a, c := r.attach(o)
	for range 3 {
		_, err := r.deliver(2)
		r.must(err)
	}
	first := pullNext(a, c)
	r.must(a.Pubrec(first.PacketID, false))
	if p := pullNext(a, c); !p.Pubrel {
		t.Fatalf("%+v with a window of 1", p)
	}
	s := r.hold()
	s.on.Store(true)
	r.must(a.Pubcomp(first.PacketID))
	if out := a.Pull(nil, 9); len(out) != 1 || string(out[0].Message.Payload) != "2" {
		t.Errorf("%+v while the disk is busy", out)
	}
	s.release()
	a, c = r.attach(o)
	if p := pullNext(a, c); !p.Dup {
		t.Errorf("%+v is a repetition", p)
	} else {
		r.must(a.Pubrec(p.PacketID, true))
	}
	if p := pullNext(a, c); p.Dup || string(p.Message.Payload) != "3" {
		t.Errorf("%+v was never sent", p)
	}
}

// heldStore delays batches until the test releases them.
type heldStore struct {
	Store
	on      atomic.Bool
	batches chan func()
}

func (r *rig) hold() *heldStore {
	s := &heldStore{Store: r.store, batches: make(chan func(), 10)}
	r.m.cfg.Store = s
	return s
}

func (s *heldStore) Commit(b *msgstore.Batch, done func(error)) {
	if !s.on.Load() {
		s.Store.Commit(b, done)
		return
	}
	s.batches <- func() { s.Store.Commit(b, done) }
}

func (s *heldStore) release() {
	s.on.Store(false)
	for len(s.batches) > 0 {
		(<-s.batches)()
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
	if q := r.copyContents(); q.backlog.position < q.backlog.unorderedEnd {
		t.Error("what follows is read with a wait for the disk before each page")
	}
}
