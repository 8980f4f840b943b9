package cluster

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

func TestMoveDoesNotWaitForAnAbsentMember(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	a, b, c := startThree(t)
	r := durable("mover")
	a.register(t, r)
	a.queues.add(r.ID, 7)
	c.stop()
	await(t, "the dead node's links are down", func() error {
		if a.port.IsUp(c.cfg.Self) || b.port.IsUp(c.cfg.Self) {
			return errors.New("one is up")
		}
		return nil
	})
	usual := b.timeout.Swap(int64(time.Hour)) // a move that waited for the dead node would hang
	b.register(t, r)
	b.timeout.Store(usual)
	if n := b.queues.len(r.ID); n != 7 {
		t.Errorf("%d of 7 messages moved", n)
	}
	if s, _ := b.meta.Session(r.ID); len(s.Sources) != 0 {
		t.Errorf("sources %+v", s.Sources)
	}
}

// The queue of a session is opened even if its client has given up the registration.
func TestArrivalWithoutItsClient(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	a, b := startTwo(t)
	r := durable("mover")
	reg := a.register(t, r)
	a.queues.add(r.ID, 3)
	a.OnConnectionEnded(t.Context(), session.ConnectionEnd{ID: r.ID, Epoch: reg.Epoch, Durable: true, Expiry: r.Expiry, At: time.Now()})
	if _, err := b.meta.Register(t.Context(), meta.RegisterRequest{ID: r.ID, Durable: true, Expiry: message.NeverExpires}, meta.Options{}); err != nil {
		t.Fatal(err)
	}
	await(t, "the queue has moved", func() error {
		if b.queues.len(r.ID) != 3 || a.queues.HasQueue(r.ID) {
			return fmt.Errorf("%d messages, old queue there %v", b.queues.len(r.ID), a.queues.HasQueue(r.ID))
		}
		return nil
	})
}
