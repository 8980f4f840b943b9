package queue

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// TestNotHandedOverAnyMore: a former new owner that is late gets no messages and ends no
// queue once the session has returned.
func TestNotHandedOverAnyMore(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	a, c := r.attach(unlimited())
	for range 3 {
		if _, err := r.deliver(1); err != nil {
			t.Fatal(err)
		}
	}
	no := func() bool { return false }
	for _, confirmed := range []uint64{0, ownBase + 10} {
		if _, err := r.m.HandOverPart(t.Context(), sid, confirmed, 10, no); !errors.Is(err, ErrNotOwner) {
			t.Errorf("Take, %d confirmed: %v", confirmed, err)
		}
	}
	if r.m.DeleteMoved(sid, no) {
		t.Error("the queue was deleted")
	}
	if diff := cmp.Diff(numberRange(1, 3), r.drain(a, c, 3)); diff != "" {
		t.Errorf("messages (-want +got):\n%s", diff)
	}
}

// inboundState returns the state with which ReceivePublish answers a PUBLISH with that identifier.
func inboundState(a *Attachment, pid uint16) InboundState {
	_, s := a.ReceivePublish(Incoming{PacketID: pid}, func() message.ID { return message.ID{Origin: 8, Sequence: uint64(pid)} }, nil)
	return s
}

// TestInboundIdentifiersOfOtherNodes: inbound packet identifiers are imported from the
// direct predecessor only, and only until a client has connected. Later the client, or another one that
// shares the session, may have used the identifier for another message, which would be taken for a
// repetition and lost.
func TestInboundIdentifiersOfOtherNodes(t *testing.T) {
	for _, tc := range []struct {
		what           string
		before, served bool
		mode           DeliverMode
		want           InboundState
	}{
		{"in time", true, false, Exclusive, InboundRouted},
		{"too late", true, true, Exclusive, InboundNew},
		{"of an owner before that", false, false, Exclusive, InboundNew},
		{"of another client", true, false, Fanout, InboundNew},
	} {
		t.Run(tc.what, func(t *testing.T) {
			r := newRig(t, true)
			defer r.stop()
			r.mode = tc.mode
			q := r.open(unlimited(), true)
			if tc.served {
				_, err := q.Attach(newConsumer())
				r.must(err)
			}
			h := Part{Inbound: map[uint16]msgstore.Inbound{7: {ID: message.ID{Origin: 2, Sequence: 1}, Routed: true}}, Next: 1}
			r.must(r.m.Import(t.Context(), sid, h, ImportPart{Source: 2, Next: 1, Inbound: tc.before}))
			a, err := q.Attach(newConsumer())
			r.must(err)
			if got := inboundState(a, 7); got != tc.want {
				t.Errorf("state %v, want %v", got, tc.want)
			}
		})
	}
}

// TestInboundIdentifiersOfAFormerStay: inbound packet identifiers from a previous stay on
// this node are deleted when the session returns.
func TestInboundIdentifiersOfAFormerStay(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	a, _ := r.attach(unlimited())
	id, _ := a.ReceivePublish(Incoming{PacketID: 7}, func() message.ID { return message.ID{Origin: 1, Sequence: 1} }, nil)
	stored := make(chan error, 1)
	a.q.StoreInbound(7, id, func(err error) { stored <- err })
	r.must(<-stored)
	r.m.Expect(sid)
	b, err := r.open(unlimited(), true).Attach(newConsumer())
	r.must(err)
	if got := inboundState(b, 7); got != InboundNew {
		t.Errorf("state %v, want a new message", got)
	}
}

// slowStore delays one commit.
type slowStore struct {
	*msgstore.Store
	armed, reached chan struct{} // one value each
	release        chan struct{}
}

func (s *slowStore) Commit(b *msgstore.Batch, done func(error)) {
	select {
	case <-s.armed:
		s.reached <- struct{}{}
		<-s.release
	default:
	}
	s.Store.Commit(b, done)
}

// TestComesBackDuringADelivery: if a message has its sequence number but is not in the store
// when the session returns, the next message gets another number.
func TestComesBackDuringADelivery(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	s := &slowStore{Store: r.store, armed: make(chan struct{}, 1), reached: make(chan struct{}, 1), release: make(chan struct{})}
	r.m.cfg.Store = s
	r.open(unlimited(), false)
	s.armed <- struct{}{}
	first := make(chan error, 1)
	go r.m.Deliver(sid, Delivery{Message: storedMessage(1, "first").Message, QoS: 1}, func(err error) { first <- err })
	<-s.reached
	r.m.Expect(sid)
	opened := make(chan *Queue, 1)
	go func() { opened <- r.open(unlimited(), false) }()
	var q *Queue
	select {
	case q = <-opened: // too early: the checks below fail
	case <-time.After(50 * time.Millisecond):
	}
	second := make(chan error, 1)
	r.m.Deliver(sid, Delivery{Message: storedMessage(2, "second").Message, QoS: 1}, func(err error) { second <- err })
	close(s.release)
	if q == nil {
		q = <-opened
	}
	r.must(<-first)
	r.must(<-second)
	c := newConsumer()
	a, err := q.Attach(c)
	r.must(err)
	if i := q.Info(); i.Pending+i.Inflight != 2 {
		t.Fatalf("%d messages of 2", i.Pending+i.Inflight)
	}
	if diff := cmp.Diff([]string{"first", "second"}, r.drain(a, c, 2)); diff != "" {
		t.Errorf("messages (-want +got):\n%s", diff)
	}
}

// imported imports messages as from a source.
func (r *rig) imported(entries ...Stored) error {
	return r.m.Import(context.Background(), sid, Part{Entries: entries}, ImportPart{Source: 2, Next: entries[len(entries)-1].Seq + 1})
}

// TestImportIntoAQueueThatIsHandedOver: a draining queue accepts no imports. Its next owner
// would not see them, and HandOverPart would delete them.
func TestImportIntoAQueueThatIsHandedOver(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	r.open(unlimited(), true)
	_, err := r.deliver(1)
	r.must(err)
	_, err = r.m.HandOverPart(t.Context(), sid, 0, 10, alwaysTheirs)
	r.must(err)
	if err := r.imported(storedMessage(1, "late")); !errors.Is(err, ErrNoSession) {
		t.Errorf("imported: %v", err)
	}
}

// TestDeliveryWhileAPartIsDeleted: after a restart the queue has not been counted when its
// new owner confirms the first part. A message that arrives then is not counted together
// with the deleted ones: the queue would never be empty, and its node would remain a source
// for ever.
func TestDeliveryWhileAPartIsDeleted(t *testing.T) {
	r := newRig(t, true)
	defer func() { r.stop() }()
	r.open(unlimited(), false)
	for range 3 {
		_, err := r.deliver(1)
		r.must(err)
	}
	r.restart()
	s := r.hold()
	h, err := r.m.HandOverPart(t.Context(), sid, 0, 10, alwaysTheirs)
	r.must(err)
	s.on.Store(true)
	confirmed, delivered := make(chan error, 1), make(chan error, 1)
	go func() {
		_, err := r.m.HandOverPart(t.Context(), sid, h.Next, 10, alwaysTheirs)
		confirmed <- err
	}()
	deletion := <-s.batches
	r.m.Deliver(sid, Delivery{Message: storedMessage(9, "late").Message, QoS: 1}, func(err error) { delivered <- err })
	deletion()
	s.release()
	r.must(<-confirmed)
	r.must(<-delivered)
	h, err = r.m.HandOverPart(t.Context(), sid, h.Next, 10, alwaysTheirs)
	r.must(err)
	if len(h.Entries) != 1 {
		t.Fatalf("%d messages came late, want 1", len(h.Entries))
	}
	_, err = r.m.HandOverPart(t.Context(), sid, h.Next, 10, alwaysTheirs)
	r.must(err)
	if !r.m.DeleteDrained(sid, alwaysTheirs) {
		t.Errorf("%d messages are said to be left", r.m.Get(sid).Waiting())
	}
}

// TestLateImportIntoALIFOQueue: messages that a former owner hands over while the client is
// connected are the newest. Messages that waited in memory follow them.
func TestLateImportIntoALIFOQueue(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	o := unlimited()
	o.LIFO = true
	a, c := r.attach(o)
	_, err := r.deliver(1)
	r.must(err)
	r.drain(a, c, 1)
	_, err = r.deliver(1)
	r.must(err)
	r.must(r.imported(storedMessage(ownBase, "late"), storedMessage(ownBase+1, "later")))
	_, err = r.deliver(1)
	r.must(err)
	if diff := cmp.Diff([]string{"3", "later", "late", "2"}, r.drain(a, c, 4)); diff != "" {
		t.Errorf("messages (-want +got):\n%s", diff)
	}
}

// TestHeldWithMessagesInFlight: a session returns to a node where it had left more messages
// in flight than may wait.
func TestHeldWithMessagesInFlight(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	a, _ := r.attach(unlimited())
	for range 2 {
		_, err := r.deliver(1)
		r.must(err)
	}
	a.Pull(nil, 9)
	r.m.Expect(sid)
	o := unlimited()
	o.MaxOffline = 1
	r.open(o, true)
	if _, err := r.deliver(1); err != ErrFull { //nolint:errorlint // it is not wrapped
		t.Error(err)
	}
}
