package queue

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// The short way must never take a message that the rules of arrival would refuse, or for which they would drop another one.
func TestArrivalAcceptsEveryPlainMessage(t *testing.T) {
	plain := 0
	rapid.Check(t, func(t *rapid.T) {
		r := newRig(t, false)
		defer r.stop()
		o := Options{
			MaxOnline: rapid.IntRange(-1, 6).Draw(t, "count"), MaxOnlineBytes: rapid.Int64Range(0, 1500).Draw(t, "bytes"),
			HasAutoOnline: rapid.Bool().Draw(t, "auto count"), HasAutoOnlineBytes: rapid.Bool().Draw(t, "auto bytes"),
			LIFO: rapid.Bool().Draw(t, "lifo"), IsObserver: rapid.Bool().Draw(t, "observer"), MaxInflight: 2,
		}
		q, err := r.m.Open(OpenRequest{ID: sid, Epoch: message.Epoch{Cluster: 1, Index: 1}, Options: o})
		if err != nil {
			t.Fatal(err)
		}
		a, err := q.Attach(newConsumer())
		if err != nil {
			t.Fatal(err)
		}
		for range 12 {
			r.seq++
			d := Delivery{Message: r.message(rapid.ByteRange(0, 2).Draw(t, "qos")), QoS: 2, Clean: true}
			q.lock()
			isPlain, before := q.isPlain(&d), q.countWaiting()
			e, err := (&arrival{q: q, d: d, qos: d.Message.QoS}).enqueue(nil)
			after := q.countWaiting()
			q.mu.Unlock()
			if isPlain && (e == nil || err != nil || after != before+1) {
				t.Fatalf("a plain message left %d waiting instead of %d, with the error %v", after, before+1, err)
			}
			if isPlain {
				plain++
			}
			if rapid.IntRange(0, 4).Draw(t, "pull") == 4 {
				a.Pull(nil, 3)
			}
		}
	})
	if plain == 0 {
		t.Error("no message was plain")
	}
}
