package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
	"github.com/mqadmin/mqadmin/internal/test/nodetest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestSessionMovesWithItsQueue(t *testing.T) {
	a, b := nodetest.StartTwo(t)
	r := nodetest.Durable("mover")
	first := a.Connect(t, r)
	if first.Present {
		t.Error("a new session is present")
	}
	a.Queues.Add(r.ID, 250)
	second := b.Connect(t, r)
	if !second.Present || second.Epoch.Compare(first.Epoch, first.Epoch.Cluster) <= 0 {
		t.Errorf("%+v after %+v", second, first)
	}
	if w := second.HandoverWait; first.HandoverWait != nil || w == nil || w.Node != a.Name || w.Duration <= 0 {
		t.Errorf("waited %+v, then %+v", first.HandoverWait, w)
	}
	if n := b.Queues.Len(r.ID); n != 250 {
		t.Errorf("%d of 250 messages moved", n)
	}
	if got := a.Sessions.Reason(r.ID); got != cluster.TakenOver {
		t.Errorf("the old connection ended with %v", got)
	}
	poll.UntilNil(t, "the source forgets the queue", func() error {
		if _, there := a.Queues.Info(r.ID); there {
			return errors.New("it is still there")
		}
		if s, _ := a.Meta.Session(r.ID); len(s.Sources) > 0 {
			return errors.New("the source is not removed")
		}
		return nil
	})
}

// A page may exceed the default message size of gRPC.
func TestLongMessagesMove(t *testing.T) {
	a, b := nodetest.StartTwo(t)
	r := nodetest.Durable("mover")
	a.Connect(t, r)
	const n = 12
	a.Queues.AddOfSize(r.ID, n-1, 600<<10)
	a.Queues.AddOfSize(r.ID, 1, 6<<20)
	b.EnqueueTimeout.Store(int64(time.Minute)) // after it, the registration would return without the last page
	b.Connect(t, r)
	if got := b.Queues.Len(r.ID); got != n {
		t.Errorf("%d of %d messages moved", got, n)
	}
}

func TestCleanSessionIsRemovedAtItsEnd(t *testing.T) {
	a := nodetest.Start(t, "a@127.0.0.1", nodetest.Cookie)
	r := session.RegisterRequest{ID: message.SessionID{ClientID: "c"}, CleanStart: true}
	reg := a.Connect(t, r)
	a.End(reg, r)
	if _, ok := a.Meta.Session(r.ID); ok {
		t.Error("it is still registered")
	}
}

// The owner closes the connection of its client, whichever node was asked.
func TestDisconnectOnTheOwner(t *testing.T) {
	a, b := nodetest.StartTwo(t)
	r := nodetest.Durable("c")
	a.Connect(t, r)
	if err := b.Meta.WaitApplied(t.Context(), a.Meta.Applied()); err != nil {
		t.Fatal(err)
	}
	req := &pb.DisconnectSessionRequest{ClientId: "c"}
	if res, err := b.Disconnect(t.Context(), req); err != nil || !res.GetDisconnected() || res.GetNode() != a.Name {
		t.Errorf("%v %v", res, err)
	}
	if got := a.Sessions.Reason(r.ID); got != cluster.Administrative {
		t.Errorf("the connection ended with %v", got)
	}
	a.Stop()
	poll.UntilNil(t, "the link is down", func() error {
		if b.Port.IsUp(a.ID) {
			return errors.New("it is up")
		}
		return nil
	})
	if _, err := b.Disconnect(t.Context(), req); apierror.ReasonOf(err) != pb.ErrorReason_ERROR_REASON_NODE_DOWN {
		t.Errorf("without the owner: %v", err)
	}
}

func TestDisconnectWithCleanupRemovesTheSessionEverywhere(t *testing.T) {
	a, b := nodetest.StartTwo(t)
	r := nodetest.Durable("c")
	reg := a.Connect(t, r)
	a.Queues.Add(r.ID, 3)
	a.End(reg, r)
	if res, err := b.Disconnect(context.Background(), &pb.DisconnectSessionRequest{ClientId: "c", Cleanup: true}); err != nil || !res.GetCleaned() {
		t.Fatalf("%v %v", res, err)
	}
	poll.UntilNil(t, "the queue is gone", func() error {
		if _, there := a.Queues.Info(r.ID); there {
			return errors.New("it is still there")
		}
		return nil
	})
	if res, err := b.Disconnect(context.Background(), &pb.DisconnectSessionRequest{ClientId: "nobody", Cleanup: true}); err != nil || res.GetCleaned() {
		t.Errorf("an unknown client: %v %v", res, err)
	}
}

// A leave waits until the messages of a session that moved earlier are fetched.
func TestLeaveWaitsForQueuesThatMove(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	a, b := nodetest.StartTwo(t)
	r := nodetest.Durable("mover")
	b.Connect(t, r)
	b.Queues.Add(r.ID, 250)
	a.Queues.Replica.Refuses.Store(true)
	a.EnqueueTimeout.Store(int64(50 * time.Millisecond))
	a.Connect(t, r)
	left := make(chan error, 1)
	go func() {
		_, err := a.Membership.Leaver.Leave(context.Background(), nodetest.LeaveRequest(b, true, 10*time.Second), func(*pb.LeaveProgress) {})
		left <- err
	}()
	select {
	case err := <-left: // too early, which is to show below
		left <- err
	case <-time.After(time.Second):
	}
	a.Queues.Replica.Refuses.Store(false)
	a.Receiver().Retry()
	if err := <-left; err != nil {
		t.Fatal(err)
	}
	if n := a.Queues.Len(r.ID); n != 250 {
		t.Errorf("%d of 250 messages moved", n)
	}
}

// A stored session of another cluster is registered again. One of this cluster without a
// registration has ended and is deleted.
func TestReconcile(t *testing.T) {
	a := nodetest.Start(t, "a@127.0.0.1", nodetest.Cookie)
	own, _ := a.Meta.View().Cluster()
	since := time.Now().Add(-time.Minute).UnixMilli()
	wiped, ended := message.SessionID{ClientID: "wiped"}, message.SessionID{ClientID: "ended"}
	for id, of := range map[message.SessionID]message.ClusterID{wiped: own + 1, ended: own} {
		a.Queues.Put(&message.SessionRecord{
			ID: id, Epoch: message.Epoch{Cluster: of, Index: 7}, Expiry: 600, OfflineSince: since,
			Subscriptions: []message.Subscription{{Filter: "t", QoS: 1}},
		}, 2)
	}
	a.Reconcile()
	s, ok := a.Meta.Session(wiped)
	if !ok || s.Owner != a.ID || s.IsConnected() || s.Expiry != 600 || s.OfflineSince != since || len(a.Meta.Subscriptions(wiped)) != 1 {
		t.Errorf("%+v", s)
	}
	if a.Queues.Len(wiped) != 2 {
		t.Error("its messages are gone")
	}
	if _, there := a.Queues.Info(ended); there {
		t.Error("a session that has ended is still there")
	}
}

// A session whose record cannot be read keeps its queue, and is registered again when the store has recovered.
func TestReconcileAfterReadError(t *testing.T) {
	a := nodetest.Start(t, "a@127.0.0.1", nodetest.Cookie)
	own, _ := a.Meta.View().Cluster()
	id := message.SessionID{ClientID: "wiped"}
	a.Queues.IsUnreadable.Store(true)
	a.Queues.Put(&message.SessionRecord{ID: id, Epoch: message.Epoch{Cluster: own + 1, Index: 7}, Expiry: 600}, 2)
	if a.Reconcile(); a.Queues.Len(id) != 2 {
		t.Fatal("a read error deleted the queue")
	}
	if _, err := a.Membership.Joiner.Join(t.Context(), "b@"+nodetest.Unreachable, nil); err == nil || !strings.Contains(err.Error(), "read all sessions") {
		t.Errorf("joining without the session: %v", err)
	}
	a.Queues.IsUnreadable.Store(false)
	poll.UntilNil(t, "the session is registered again", func() error {
		if _, ok := a.Meta.Session(id); !ok {
			return errors.New("it is not")
		}
		return nil
	})
}

// A node has a session of its former cluster that it could not read before it joined. The owner must learn of it.
func TestStoredSessionBecomesASource(t *testing.T) {
	a, b := nodetest.Start(t, "a@127.0.0.1", nodetest.Cookie), nodetest.Start(t, "b@127.0.0.1", nodetest.Cookie)
	if _, err := b.Membership.Joiner.Join(t.Context(), "a@"+a.Address, func(pb.JoinPhase, string) {}); err != nil {
		t.Fatal(err)
	}
	id := message.SessionID{ClientID: "wiped"}
	if _, err := a.Meta.Register(t.Context(), meta.RegisterRequest{ID: id, Durable: true, Expiry: 600}, meta.Options{}); err != nil {
		t.Fatal(err)
	}
	if err := b.Meta.Sync(t.Context()); err != nil {
		t.Fatal(err)
	}
	a.Receiver().FetchAll()
	b.Queues.Put(&message.SessionRecord{ID: id, Epoch: message.Epoch{Cluster: a.Meta.Cluster() + 1, Index: 7}, Expiry: 600}, 2)
	b.Reconcile()
	poll.UntilNil(t, "the owner has fetched the messages", func() error {
		if n := a.Queues.Len(id); n != 2 {
			return fmt.Errorf("it has %d", n)
		}
		return nil
	})
}

// A start may call reconcile several times at once: after the announcement and for each replaced
// view.
func TestReconcileBesideItself(t *testing.T) {
	a := nodetest.Start(t, "a@127.0.0.1", nodetest.Cookie)
	own, _ := a.Meta.View().Cluster()
	const n = 50
	for i := range n {
		id := message.SessionID{ClientID: fmt.Sprint("wiped", i)}
		a.Queues.Put(&message.SessionRecord{ID: id, Epoch: message.Epoch{Cluster: own + 1, Index: 7}, Expiry: 600}, 2)
	}
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(a.Reconcile)
	}
	wg.Wait()
	for i := range n {
		if got := a.Queues.Len(message.SessionID{ClientID: fmt.Sprint("wiped", i)}); got != 2 {
			t.Errorf("wiped%d has %d of 2 messages", i, got)
		}
	}
}

// If the disk of a removed node returns in a fresh node, the owners of the sessions get the
// messages on it.
func TestForgottenDiskHandsItsMessagesOver(t *testing.T) {
	a, b := nodetest.Start(t, "a@127.0.0.1", nodetest.Cookie), nodetest.Start(t, "b@127.0.0.1", nodetest.Cookie)
	own, _ := a.Meta.View().Cluster()
	r := nodetest.Durable("kept")
	a.Connect(t, r)
	a.Queues.Add(r.ID, 1)
	b.Queues.Put(&message.SessionRecord{ID: r.ID, Epoch: message.Epoch{Cluster: own, Index: 3}, Expiry: r.Expiry}, 5)
	b.Reconcile() // as after its start: the session is of another cluster than its own
	if s, ok := b.Meta.Session(r.ID); !ok || s.Owner != b.ID {
		t.Fatalf("%+v", s)
	}
	if err := b.JoinTo(t, a); err != nil {
		t.Fatal(err)
	}
	poll.UntilNil(t, "the owner has all messages", func() error {
		if n := a.Queues.Len(r.ID); n != 6 {
			return fmt.Errorf("it has %d", n)
		}
		if _, there := b.Queues.Info(r.ID); there {
			return errors.New("the other still has a queue")
		}
		s, _ := a.Meta.Session(r.ID)
		if s == nil || s.Owner != a.ID || len(s.Sources) != 0 {
			return fmt.Errorf("%+v", s)
		}
		return nil
	})
}

// TestNewSessionWithoutQueue: a new session ends if its queue cannot be opened. Otherwise the client, which
// has got no CONNACK, would find a session at its next CONNECT.
func TestNewSessionWithoutQueue(t *testing.T) {
	n := nodetest.Start(t, "a@127.0.0.1", nodetest.Cookie)
	n.Queues.Replica.Fails.Store(true)
	r := nodetest.Durable("c")
	if _, err := n.Register(t.Context(), r); !errors.Is(err, msgstore.ErrUnavailable) {
		t.Fatalf("error %v", err)
	}
	n.Queues.Replica.Fails.Store(false)
	if reg := n.Connect(t, r); reg.Present {
		t.Error("the session is present")
	}
}

// Cleanup after a session has left is skipped once the session has returned with other messages.
func TestSessionHasComeBack(t *testing.T) {
	a, b := nodetest.StartTwo(t)
	r := nodetest.Durable("mover")
	a.Connect(t, r)
	b.Connect(t, r)
	gone, _ := a.Meta.Session(r.ID)
	a.Connect(t, r)
	a.Queues.Add(r.ID, 5)

	// The task for the departure of the session runs late.
	a.DeleteMovedQueue(gone)
	if n := a.Queues.Len(r.ID); n != 5 {
		t.Errorf("%d of 5 messages are left", n)
	}
}

func TestMoveDoesNotWaitForAnAbsentMember(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	a, b, c := nodetest.StartThree(t)
	r := nodetest.Durable("mover")
	a.Connect(t, r)
	a.Queues.Add(r.ID, 7)
	c.Stop()
	poll.UntilNil(t, "the dead node's links are down", func() error {
		if a.Port.IsUp(c.ID) || b.Port.IsUp(c.ID) {
			return errors.New("one is up")
		}
		return nil
	})
	usual := b.EnqueueTimeout.Swap(int64(time.Hour)) // a move that waited for the dead node would hang
	b.Connect(t, r)
	b.EnqueueTimeout.Store(usual)
	if n := b.Queues.Len(r.ID); n != 7 {
		t.Errorf("%d of 7 messages moved", n)
	}
	poll.Until(t, "the source is removed", func() bool {
		s, _ := b.Meta.Session(r.ID)
		return len(s.Sources) == 0
	})
}

// The queue of a session is opened even if its client has given up the registration.
func TestArrivalWithoutItsClient(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	a, b := nodetest.StartTwo(t)
	r := nodetest.Durable("mover")
	reg := a.Connect(t, r)
	a.Queues.Add(r.ID, 3)
	a.OnConnectionEnded(t.Context(), session.ConnectionEnd{ID: r.ID, Epoch: reg.Epoch, Durable: true, Expiry: r.Expiry, At: time.Now()})
	if _, err := b.Meta.Register(t.Context(), meta.RegisterRequest{ID: r.ID, Durable: true, Expiry: message.NeverExpires}, meta.Options{}); err != nil {
		t.Fatal(err)
	}
	poll.UntilNil(t, "the queue has moved", func() error {
		if b.Queues.Len(r.ID) != 3 || a.Queues.HasQueue(r.ID) {
			return fmt.Errorf("%d messages, old queue there %v", b.Queues.Len(r.ID), a.Queues.HasQueue(r.ID))
		}
		return nil
	})
}
