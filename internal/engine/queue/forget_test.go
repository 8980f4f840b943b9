package queue

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// TestForget: a client that has discarded its state gets all messages in flight as new ones,
// even those that it had received, and no PUBREL. Its own messages are new as well.
func TestForget(t *testing.T) {
	for _, elsewhere := range []bool{true, false} {
		for _, lifo := range []bool{true, false} {
			t.Run(fmt.Sprintf("elsewhere %v, lifo %v", elsewhere, lifo), func(t *testing.T) { testForget(t, elsewhere, lifo) })
		}
	}
}

// testForget runs the test for a session whose last connection was here, or elsewhere.
func testForget(t *testing.T, elsewhere, lifo bool) {
	r := newRig(t, true)
	defer r.stop()
	o := unlimited()
	o.LIFO = lifo
	a, c := r.attach(o)
	stored := make(chan error, 1)
	id, _ := a.ReceivePublish(Incoming{PacketID: 7}, func() message.ID { return message.ID{Origin: 1, Sequence: 100} }, nil)
	a.q.StoreInbound(7, id, func(err error) { stored <- err })
	r.must(<-stored)
	for range 2 {
		_, err := r.deliver(2)
		r.must(err)
	}
	r.must(a.Pubrec(pullNext(a, c).PacketID, false))
	pullNext(a, c)
	pullNext(a, c)
	a.Detach(DetachOptions{Expiry: message.NeverExpires})
	_, err := r.deliver(2)
	r.must(err)

	if elsewhere {
		r.m.Expect(sid)
	}
	q := r.open(o, true)
	r.must(r.m.Get(sid).ResetInFlight())
	sent := storedMessage(8, "of another node")
	sent.Entry = msgstore.Entry{QoS: 2, PacketID: 9, State: msgstore.Released, Order: 1}
	r.must(r.m.Import(t.Context(), sid, Part{Entries: []Stored{sent}, Inbound: map[uint16]msgstore.Inbound{8: {ID: id}}, Next: 9},
		ImportPart{Source: 2, Next: 9, Inbound: true, SendAsNew: true}))
	err = r.m.DeliverWithheld(sid, func(message.NodeID, message.Epoch) bool { return true })
	r.must(err)
	r.m.EndImport(sid)
	c = newConsumer()
	a, err = q.Attach(c)
	r.must(err)
	var got []string
	for range 4 {
		o := pullNext(a, c)
		if o.Pubrel || o.Dup {
			t.Fatalf("a packet of before: %+v", o)
		}
		got = append(got, string(o.Message.Payload))
	}
	want := []string{"of another node", "1", "2", "3"}
	if lifo {
		slices.Reverse(want)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("messages (-want +got):\n%s", diff)
	}
	for _, pid := range []uint16{7, 8} {
		if s := inboundState(a, pid); s != InboundNew {
			t.Errorf("the client's message %d is not new: %v", pid, s)
		}
	}
}

func TestResetIsStoredUntilItsClientConfirmsIt(t *testing.T) {
	r, _ := newCopiedRig(t)
	q := r.open(noLimits, false)
	isPending := func() bool {
		r.must(q.flush(t.Context()))
		record, err := r.store.Session(sid)
		r.must(err)
		return record.ResetPending
	}
	r.must(q.BeginReset())
	q.ConfirmReset(message.Epoch{Cluster: 1, Index: r.index - 1})
	if !isPending() {
		t.Error("the confirmation of an earlier connection has ended the reset")
	}
	q.ConfirmReset(message.Epoch{Cluster: 1, Index: r.index})
	if isPending() {
		t.Error("the reset is pending after its confirmation")
	}
}

// stoppedReplica fails every batch, also one that adds no message.
type stoppedReplica struct{ slowReplica }

func (*stoppedReplica) Await(msgstore.Position, func()) error { return msgstore.ErrUnavailable }

func TestResetFailsIfItCannotBeStored(t *testing.T) {
	r, _ := newCopiedRig(t)
	q := r.open(noLimits, false)
	r.must(q.flush(t.Context()))
	r.store.SetLog(&stoppedReplica{})
	if err := q.BeginReset(); !errors.Is(err, msgstore.ErrUnavailable) {
		t.Errorf("got %v, want %v", err, msgstore.ErrUnavailable)
	}
}
