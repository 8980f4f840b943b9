package queue

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// TestInFlightBehindWaiting: after a restart the queue has all messages in flight when the client
// connects, even if its type has changed and others are sent before them.
func TestInFlightBehindWaiting(t *testing.T) {
	r := newRig(t, true)
	o := unlimited()
	o.LIFO, o.MaxInflight = true, 1
	r.open(o, false)
	for range 20 {
		_, err := r.deliver(2)
		r.must(err)
	}
	a, k := r.attach(o)
	last := pullNext(a, k)
	if string(last.Message.Payload) != "20" {
		t.Fatalf("sent %s", last.Message.Payload)
	}
	r.restart()
	defer r.stop()
	o.LIFO = false
	a, k = r.attach(o)
	r.must(a.Pubrec(last.PacketID, packet.Success)) // the answer to the former connection
	r.must(a.Pubcomp(last.PacketID))
	for i, got := range r.drain(a, k, 19) {
		if got != numberRange(1, 19)[i] {
			t.Fatalf("message %d is %s", i, got)
		}
	}
}
