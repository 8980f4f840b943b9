package queue

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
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
	r.receive(a, 7)
	for range 2 {
		_, err := r.deliver(2)
		r.must(err)
	}
	r.must(a.Pubrec(pullNext(a, c).PacketID, packet.Success))
	pullNext(a, c)
	pullNext(a, c)
	a.Detach(DetachOptions{Expiry: message.NeverExpires})
	_, err := r.deliver(2)
	r.must(err)

	if elsewhere {
		source := r
		r = newRig(t, true)
		defer r.stop()
		r.open(o, true)
		r.mergeFrom(source)
	}
	q := r.open(o, false)
	r.must(q.ResetInFlight())
	c = newConsumer()
	a, err = q.Attach(c)
	r.must(err)
	var got []string
	for range 3 {
		o := pullNext(a, c)
		if o.Pubrel || o.Dup {
			t.Fatalf("a packet of before: %+v", o)
		}
		got = append(got, string(o.Message.Payload))
	}
	want := []string{"1", "2", "3"}
	if lifo {
		slices.Reverse(want)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("messages (-want +got):\n%s", diff)
	}
	if s := inboundState(a, 7); s != InboundNew {
		t.Errorf("the message of the client is not new: %v", s)
	}
}

func TestResetIsStoredUntilItsClientConfirmsIt(t *testing.T) {
	r, _ := newCopiedRig(t)
	q := r.open(unlimited(), false)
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

func TestResetFailsIfItCannotBeStored(t *testing.T) {
	r, replica := newCopiedRig(t)
	q := r.open(unlimited(), false)
	r.must(q.flush(t.Context()))
	replica.Fails.Store(true)
	if err := q.BeginReset(); !errors.Is(err, msgstore.ErrUnavailable) {
		t.Errorf("got %v, want %v", err, msgstore.ErrUnavailable)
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
			r.must(a.Pubrec(o.PacketID, packet.UnspecifiedError))
		}
		r.stop()
	}
	if ids[0] == ids[2] || ids[1] == ids[3] {
		t.Errorf("identifiers %v", ids)
	}
}
