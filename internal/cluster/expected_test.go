package cluster

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// An unreachable member may have spooled messages for the former owner of a session. The move does
// not wait for that member, and the former owner stays a source until the member returns or is
// removed.
func TestAbsentMemberKeepsTheSource(t *testing.T) {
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
	if s, _ := b.meta.Session(r.ID); len(s.Sources) != 1 || s.Sources[0].Node != a.cfg.Self {
		t.Errorf("sources %+v", s.Sources)
	}
	// Late messages are handed over once no more can arrive.
	a.queues.add(r.ID, 2)
	await(t, "the dead node is removed", func() error { // which takes a majority, and so a machine that keeps up
		_, err := b.Leave(context.Background(), leaveRequest(c, false, time.Second), func(*pb.LeaveProgress) {})
		return err
	})
	await(t, "the source is removed and everything is here", func() error {
		if s, _ := b.meta.Session(r.ID); len(s.Sources) != 0 || b.queues.len(r.ID) != 9 {
			return fmt.Errorf("sources %+v, %d messages", s.Sources, b.queues.len(r.ID))
		}
		return nil
	})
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
		if b.queues.IsExpected(r.ID) || b.queues.len(r.ID) != 3 || a.queues.HasQueue(r.ID) {
			return fmt.Errorf("expected %v, %d messages, old queue there %v", b.queues.IsExpected(r.ID), b.queues.len(r.ID), a.queues.HasQueue(r.ID))
		}
		return nil
	})
}

// A node that restarts may expect a session according to its old metadata, and then get a snapshot in which the session
// has moved on. Messages must not wait for a queue that the node will never open.
func TestReplacedViewEndsExpectation(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	a, b := startTwo(t)
	r := durable("mover")
	a.register(t, r)
	b.queues.Expect(r.ID)
	b.Reset(0, b.meta.View())
	await(t, "the session is no longer expected", func() error {
		if b.queues.IsExpected(r.ID) {
			return errors.New("it is")
		}
		return nil
	})
}
