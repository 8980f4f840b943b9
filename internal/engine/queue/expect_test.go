package queue

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// early delivers one message of QoS 1 to a session whose queue is expected.
func (r *rig) early(payload string) chan error {
	done := make(chan error, 1)
	r.seq++
	r.m.Deliver(sid, Delivery{Message: &message.Message{
		ID: message.ID{Origin: 1, Sequence: r.seq}, Topic: "t", Payload: []byte(payload), QoS: 1,
	}, QoS: 2}, func(err error) { done <- err })
	return done
}

func storedMessage(seq uint64, payload string) Stored {
	return Stored{Seq: seq, Message: &message.Message{
		ID: message.ID{Origin: 2, Sequence: seq}, Topic: "t", Payload: []byte(payload), QoS: 1,
	}, Entry: msgstore.Entry{QoS: 1}}
}

// TestSessionComesBack: a session that was on this node, moved away and returns gets all
// messages in the order of their delivery: those that the other node had taken from here,
// those left here, those delivered there, and those delivered here since.
func TestSessionComesBack(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	r.open(unlimited(), false)
	for range 3 {
		if _, err := r.deliver(1); err != nil {
			t.Fatal(err)
		}
	}
	r.m.Expect(sid)
	first := r.early("early 1")
	second := r.early("early 2")
	select {
	case err := <-first:
		t.Fatalf("answered before the queue is open: %v", err)
	default:
	}
	q := r.open(unlimited(), true)
	r.must(<-first)
	r.must(<-second)
	r.must(r.m.Import(t.Context(), sid, Part{Entries: []Stored{storedMessage(7, "taken from here"), storedMessage(ownBase+3, "delivered there")}}, ImportPart{Source: 2, Next: 9}))
	r.m.EndImport(sid)
	c := newConsumer()
	a, err := q.Attach(c)
	r.must(err)
	want := []string{"taken from here", "1", "2", "3", "delivered there", "early 1", "early 2"}
	if diff := cmp.Diff(want, r.drain(a, c, len(want))); diff != "" {
		t.Errorf("order (-want +got):\n%s", diff)
	}
}

// A message for the session's previous stay can arrive at any moment of the return, even before the queue is open.
func TestMessageOfThePreviousStayGoesBeforeThoseOfOtherNodes(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	r.open(unlimited(), false)
	r.deliverSome(1)
	answers := make(chan error, 4)
	deliver := func(payload string, matchedAt uint64) {
		d := Delivery{Message: &message.Message{Topic: "t", Payload: []byte(payload), QoS: 1}, QoS: 1, MatchedAt: matchedAt}
		r.m.Deliver(sid, d, func(err error) { answers <- err })
	}
	r.m.Expect(sid)
	deliver("published here", 0)
	deliver("late 1", 9)
	q, err := r.m.Open(OpenRequest{ID: sid, Durable: true, Options: unlimited(), Importing: true, ReturnedAt: 10})
	r.must(err)
	deliver("after the return", 10)
	deliver("late 2", 9)
	for range cap(answers) {
		r.must(<-answers)
	}
	r.must(r.m.Import(t.Context(), sid, Part{Entries: []Stored{storedMessage(ownBase, "delivered there")}}, ImportPart{Source: 2, Next: ownBase + 1}))
	c := newConsumer()
	a, err := q.Attach(c)
	r.must(err)
	want := []string{"1", "late 1", "late 2", "delivered there", "published here", "after the return"}
	if diff := cmp.Diff(want, r.drain(a, c, len(want))); diff != "" {
		t.Errorf("order (-want +got):\n%s", diff)
	}
}

// TestUpgradedMessageWaitsForExpectedSession: upgrade_outgoing_qos makes a message of QoS 0 wait, too.
func TestUpgradedMessageWaitsForExpectedSession(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	o := unlimited()
	r.open(o, false)
	o.UpgradeQoS = true
	r.m.cfg.Defaults = func() Options { return o }
	r.m.Expect(sid)
	done := make(chan error, 1)
	r.m.Deliver(sid, Delivery{Message: &message.Message{ID: message.ID{Origin: 1, Sequence: 1}, Topic: "t", Payload: []byte("1")}, QoS: 1}, func(err error) { done <- err })
	q := r.open(o, false)
	r.must(<-done)
	c := newConsumer()
	a, err := q.Attach(c)
	r.must(err)
	if out := a.Pull(nil, 10); len(out) != 1 || out[0].QoS != 1 {
		t.Errorf("got %+v", out)
	}
}

// TestExpectedSessionGoesOn: an expected session that moves away again leaves its former
// queue here, and its waiting deliveries are answered with ErrNoSession.
func TestExpectedSessionGoesOn(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	r.open(unlimited(), false)
	if _, err := r.deliver(1); err != nil {
		t.Fatal(err)
	}
	r.m.Expect(sid)
	done := r.early("x")
	r.m.CancelExpect(sid)
	if err := <-done; !errors.Is(err, ErrNoSession) {
		t.Errorf("early message: %v", err)
	}
	h, err := r.m.HandOverPart(t.Context(), sid, 0, 10, alwaysTheirs)
	if err != nil || len(h.Entries) != 1 {
		t.Errorf("Take = %d entries, %v", len(h.Entries), err)
	}
}

// TestExpectedCleanStart: a clean start deletes the waiting deliveries and the former queue.
func TestExpectedCleanStart(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	r.open(unlimited(), false)
	if _, err := r.deliver(1); err != nil {
		t.Fatal(err)
	}
	r.m.Expect(sid)
	done := r.early("x")
	q, err := r.m.Open(OpenRequest{ID: sid, Epoch: message.Epoch{Cluster: 1, Index: 99}, Durable: true, Clean: true, Expiry: message.NeverExpires, Options: unlimited()})
	r.must(err)
	if err := <-done; !errors.Is(err, ErrNoSession) {
		t.Errorf("early message: %v", err)
	}
	if i := q.Info(); i.Pending != 0 {
		t.Errorf("%d messages of the former session are left", i.Pending)
	}
}

// TestEndedWhileExpected: a queue that ends while its session is expected is not restored
// when the session moves away: Open would wait for it for ever.
func TestEndedWhileExpected(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	r.open(unlimited(), false)
	q := r.m.Get(sid)
	r.m.Expect(sid)
	q.endSession(packet.AdministrativeAction, endDeleted)
	r.m.CancelExpect(sid)
	if r.m.Get(sid) != nil {
		t.Fatal("the queue that has ended is back")
	}
	r.open(unlimited(), true)
}

// TestCloseAnswersEarly: Close answers deliveries that wait for an expected session.
func TestCloseAnswersEarly(t *testing.T) {
	r := newRig(t, true)
	r.m.Expect(sid)
	done := r.early("x")
	r.stop()
	if err := <-done; !errors.Is(err, ErrClosed) {
		t.Errorf("early message: %v", err)
	}
}

// TestChainedImport: QoS 2 messages that one source has imported from another, which still
// has them, are imported once.
func TestChainedImport(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	r.open(unlimited(), true)
	from := func(source message.NodeID, seqs ...uint64) {
		h := Part{}
		for _, n := range seqs {
			p := storedMessage(ownBase+n, fmt.Sprint(n))
			p.Message.ID, p.Message.QoS, p.Entry.QoS = message.ID{Origin: 9, Sequence: n}, 2, 2
			h.Entries = append(h.Entries, p)
		}
		r.must(r.m.Import(t.Context(), sid, h, ImportPart{Source: source, Next: 9, SeveralSources: true}))
	}
	from(2, 1, 2)
	from(3, 1, 2, 3)
	// The session returns: messages left here are not imported from another node again.
	r.m.Expect(sid)
	q := r.open(unlimited(), true)
	from(4, 2, 3)
	r.certain()
	r.m.EndImport(sid)
	c := newConsumer()
	a, err := q.Attach(c)
	r.must(err)
	if diff := cmp.Diff([]string{"1", "2", "3"}, r.drain(a, c, 3)); diff != "" {
		t.Errorf("messages (-want +got):\n%s", diff)
	}
	if i := q.Info(); i.Pending+i.Inflight != 0 {
		t.Errorf("%d messages are left", i.Pending+i.Inflight)
	}
}

// countingBatcher counts its uses.
type countingBatcher struct{ uses atomic.Int32 }

func (b *countingBatcher) Wake(wake.Consumer) { b.uses.Add(1) }
func (b *countingBatcher) Yield()             { b.uses.Add(1) }

// TestEarlyDeliveryOutlivesItsReader: a delivery that waits for a queue completes in another
// goroutine, after the round of its reader has ended.
func TestEarlyDeliveryOutlivesItsReader(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	r.m.Expect(sid)
	done := make(chan error, 1)
	var reader countingBatcher
	r.m.Deliver(sid, Delivery{Message: &message.Message{Topic: "t", QoS: 1}, QoS: 1, Waker: wake.Through(&reader)}, func(err error) { done <- err })
	r.open(unlimited(), true)
	r.must(<-done)
	if reader.uses.Load() > 0 {
		t.Error("the Waker was used after Deliver had returned")
	}
}

// TestIdentifiersBeginApart: a session that alternates between unreachable nodes uses the
// same half of the identifiers again. With the same start, the client would take a new
// message for one in flight.
func TestIdentifiersBeginApart(t *testing.T) {
	var ids []uint16
	for range 2 {
		r := newRig(t, true)
		r.index = uint64(40 + 7*len(ids))
		for _, upper := range []bool{false, true} {
			r.open(unlimited(), true)
			r.m.EndImport(sid)
			r.m.Get(sid).SetUpperHalf(upper)
			c := newConsumer()
			a, err := r.m.Get(sid).Attach(c)
			r.must(err)
			_, err = r.deliver(2)
			r.must(err)
			o := pullNext(a, c)
			if (o.PacketID > idsPerHalf) != upper {
				t.Errorf("upper half %v: identifier %d", upper, o.PacketID)
			}
			ids = append(ids, o.PacketID)
			r.must(a.Pubrec(o.PacketID, true))
		}
		r.stop()
	}
	if ids[0] == ids[2] || ids[1] == ids[3] {
		t.Errorf("identifiers %v", ids)
	}
}
