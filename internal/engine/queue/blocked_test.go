package queue

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// allBut forbids the topic and the group of one name.
type allBut string

func (p allBut) AllowsTopic(name string) bool     { return name != string(p) }
func (p allBut) AllowsGroup(group, _ string) bool { return group != string(p) }
func (allBut) Denies(_, _ string) bool            { return false }

func (r *rig) deliverOn(topic string, d Delivery) error {
	r.seq++
	d.Message, d.QoS = r.message(2), 2
	d.Message.Topic = topic
	done := make(chan error, 1)
	r.m.Deliver(sid, d, func(err error) { done <- err })
	return <-done
}

// Whatever the order of restrictions, reconnects and restarts, the client gets no forbidden message, and in the end
// each message once.
func TestBlockedMessagesArriveOnceAndInOrder(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	for seed := range uint64(60) {
		synctest.Test(t, func(t *testing.T) { runRandomRestrictions(t, seed) })
	}
}

func runRandomRestrictions(t *testing.T, seed uint64) {
	random, r := rand.New(rand.NewPCG(seed, 0)), newRig(t, true)
	defer r.stop()
	o := Options{MaxInflight: 3, MaxOnline: -1, MaxOffline: -1, LIFO: seed%4 == 3}
	a, _ := r.attach(o)
	forbidden, topics := "", []string{"a", "b", ""}
	want, got := map[string][]uint64{}, map[string][]uint64{}
	receive := func(acknowledge bool) int {
		synctest.Wait()
		packets := a.Pull(nil, 2)
		for _, p := range packets {
			switch {
			case !p.Pubrel && p.Message.Topic == forbidden:
				t.Fatalf("seed %d: got a message on %s", seed, forbidden)
			case !acknowledge:
			case p.Pubrel:
				r.must(a.Pubcomp(p.PacketID))
			default:
				got[p.Message.Topic] = append(got[p.Message.Topic], p.Message.ID.Sequence)
				r.must(a.Pubrec(p.PacketID, packet.Success))
			}
		}
		return len(packets)
	}
	for range 200 {
		switch n := random.IntN(20); {
		case n < 9:
			r.must(r.deliverOn(topics[n%2], Delivery{}))
			want[topics[n%2]] = append(want[topics[n%2]], r.seq)
		case n < 17:
			receive(true)
		case n == 17:
			receive(false)
			a.Detach(DetachOptions{Expiry: message.NeverExpires})
			if random.IntN(4) == 0 {
				r.stop()
				r.start()
			}
			a, _ = r.attach(o)
			fallthrough
		default:
			forbidden = topics[random.IntN(3)]
			a.Restrict(allBut(forbidden))
		}
	}
	for _, step := range [][2]string{{"a", "b"}, {"b", "a"}} {
		forbidden = step[0]
		a.Restrict(allBut(forbidden))
		for n := 1; n > 0; {
			n = receive(true) + receive(true)
		}
		if o.LIFO {
			slices.Sort(got[step[1]])
		}
		if !slices.Equal(want[step[1]], got[step[1]]) {
			t.Fatalf("seed %d:\n got %v\nwant %v", seed, got[step[1]], want[step[1]])
		}
	}
	if i := a.q.Info(); i.Pending+i.Inflight != 0 {
		t.Errorf("seed %d: left: %+v", seed, i)
	}
}

func TestBlockedMessagesHaveTheirOwnLimit(t *testing.T) {
	for _, disk := range []bool{true, false} {
		r := newRig(t, disk)
		a, c := r.attach(Options{MaxInflight: 1, MaxOnline: 2, MaxOffline: 2})
		a.Restrict(allBut("a"))
		var errs []error
		for _, topic := range []string{"a", "a", "a", "b"} {
			errs = append(errs, r.deliverOn(topic, Delivery{}))
		}
		if !slices.Equal(errs, []error{nil, nil, ErrFull, nil}) {
			t.Fatalf("disk %v: %v", disk, errs)
		}
		got := r.drain(a, c, 1)
		a.Restrict(allBut(""))
		if got = append(got, r.drain(a, c, 2)...); fmt.Sprint(got) != "[4 1 2]" {
			t.Errorf("disk %v: %v", disk, got)
		}
		a.Restrict(allBut("a"))
		r.must(r.deliverOn("a", Delivery{}))
		if n, err := r.m.Purge(t.Context(), sid); n != 1 || err != nil || a.q.Waiting() != 0 {
			t.Errorf("disk %v: purged %d, %v", disk, n, err)
		}
		r.stop()
	}
}

func TestWillAuthorIsStored(t *testing.T) {
	a := &WillAuthor{User: message.User{Name: "ann", Named: true}, NeedsRule: true, Plugins: []string{"x", "y"}}
	w := Will{Message: &message.Message{Topic: "t"}, Author: a}
	b := w.AppendBinary(nil)
	if got, err := DecodeWill(b); err != nil || !cmp.Equal(got.Author, a) {
		t.Errorf("%+v, %v", got.Author, err)
	}
	for n := range 20 {
		if _, err := DecodeWill(b[:n]); err == nil {
			t.Errorf("%d bytes were accepted", n)
		}
	}
	if w.Author = nil; w.AppendBinary(nil)[0] != formatWill {
		t.Error("a will without an author has another format")
	}
}
