package queue

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// deliverExpiring delivers n messages with a lifetime.
func (r *rig) deliverExpiring(n int, lifetime time.Duration) {
	done := make(chan error, n)
	for range n {
		r.seq++
		m := r.message(2)
		m.Expires = time.Now().Add(lifetime).UnixMilli()
		r.m.Deliver(sid, Delivery{Message: m, QoS: 2}, func(err error) { done <- err })
	}
	for range n {
		r.must(<-done)
	}
}

func TestDropExpiredFindsMessagesAnywhere(t *testing.T) {
	const many = 100
	for _, c := range []struct{ disk, lifo bool }{{false, false}, {true, false}, {true, true}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, c.disk)
				defer r.stop()
				o := Options{MaxOnline: -1, MaxOffline: -1, MaxInflight: 1, LIFO: c.lifo}
				q := r.open(o, false)
				r.deliverExpiring(2, time.Hour)
				time.Sleep(2 * time.Minute) // the next span of the index
				r.deliverExpiring(many, time.Minute)
				r.must(r.m.DropExpired(t.Context()))
				r.deliverExpiring(10, time.Second) // after the index was built
				for _, step := range []struct {
					pause   time.Duration
					waiting int
				}{{0, many + 12}, {time.Second, many + 2}, {time.Minute, 2}} {
					time.Sleep(step.pause)
					r.must(r.m.DropExpired(t.Context()))
					if n, expired := q.Waiting(), int(r.metric("queue_message_expired")); n != step.waiting || n+expired != many+12 {
						t.Fatalf("%+v: %d wait, %d expired", step, n, expired)
					}
				}
				a, k := r.attach(o)
				if d := cmp.Diff(numberRange(1, 2), slices.Sorted(slices.Values(r.drain(a, k, 2)))); d != "" {
					t.Fatal(d)
				}
			})
		})
	}
}

func TestDropExpiredKeepsMessagesInFlightAndMakesRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, true)
		defer r.stop()
		o := Options{MaxOnline: 20, MaxOffline: -1, MaxInflight: 1}
		q := r.open(o, false)
		r.deliverExpiring(15, time.Second)
		r.deliverExpiring(25, time.Hour)
		a, k := r.attach(o)
		first := pullNext(a, k)
		time.Sleep(time.Second)
		r.must(r.m.DropExpired(t.Context()))
		r.must(a.Pubrec(first.PacketID, packet.Success))
		r.must(a.Pubcomp(pullNext(a, k).PacketID))
		if n := q.Waiting(); n != 19 {
			t.Fatalf("%d messages wait", n)
		}
		if d := cmp.Diff(numberRange(16, 34), r.drain(a, k, 19)); d != "" || q.Waiting() != 0 {
			t.Fatal(d, q.Waiting())
		}
	})
}

func TestExpiredMessagesMakeRoomAtOnce(t *testing.T) {
	for name, c := range map[string]struct {
		o              Options
		disk, restarts bool
	}{
		"memory":         {Options{MaxOffline: 11}, false, false},
		"disk":           {Options{MaxOffline: 11}, true, false},
		"lifo":           {Options{MaxOffline: 11, LIFO: true}, true, false},
		"after a start":  {Options{MaxOffline: 11}, true, true},
		"at the connect": {Options{MaxOffline: -1}, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, c.disk)
				defer func() { r.stop() }()
				c.o.MaxOnline, c.o.MaxInflight = 11, 1
				r.open(c.o, false)
				r.deliverExpiring(1, time.Hour)
				r.deliverExpiring(10, time.Second)
				if c.restarts {
					r.restart()
					r.open(c.o, false)
				}
				time.Sleep(time.Second)
				r.deliverExpiring(10, time.Hour)
				a, k := r.attach(c.o)
				want := append(numberRange(1, 1), numberRange(12, 21)...)
				if d := cmp.Diff(want, slices.Sorted(slices.Values(r.drain(a, k, 11)))); d != "" {
					t.Fatal(d)
				}
			})
		})
	}
}
