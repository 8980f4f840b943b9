package handover

import (
	"context"
	"errors"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/test/storetest"
)

// The messages of a session arrive in order on its new owner, and the source keeps nothing.
func TestMessagesMove(t *testing.T) {
	w := newWorld(t)
	a, b := w.nodes[1], w.nodes[2]
	a.connect()
	a.deliver("1", "2", "3", "4", "5")
	got, att, c := b.connect()
	if diff := cmp.Diff(Result{}, got, cmpopts.IgnoreFields(Result{}, "Wait", "Queue")); diff != "" {
		t.Error(diff)
	}
	b.deliver("6")
	if diff := cmp.Diff([]string{"1", "2", "3", "4", "5", "6"}, c.receive(t, att, 6)); diff != "" {
		t.Error(diff)
	}
	b.await(complete)
	if s, _ := w.Session(sid); len(s.Sources) > 0 || a.queues.HasQueue(sid) {
		t.Errorf("sources %+v, queue on the former owner: %v", s.Sources, a.queues.HasQueue(sid))
	}
}

// A client does not wait for a former owner that is down. Messages in flight there have packet
// identifiers that new messages must not use. They arrive when that node is back.
func TestSourceReturnsLater(t *testing.T) {
	w := newWorld(t)
	a, b := w.nodes[1], w.nodes[2]
	a.connect()
	a.deliver("1", "2", "3")
	w.setDown(a, true)
	got, att, c := b.connect()
	if diff := cmp.Diff(Result{PreviousIncomplete: true}, got, cmpopts.IgnoreFields(Result{}, "Wait", "Queue")); diff != "" {
		t.Error(diff)
	}
	b.await(incomplete)
	if n := b.receiver.countIncomplete(); n != 1 {
		t.Errorf("%d sessions are incomplete", n)
	}
	b.deliver("4")
	if got := c.receive(t, att, 1); got[0] != "4" || c.lastID <= math.MaxInt16 {
		t.Errorf("received %q with identifier %d, want one that the missing node has not used", got, c.lastID)
	}
	w.setDown(a, false)
	b.receiver.Retry()
	if diff := cmp.Diff([]string{"1", "2", "3"}, c.receive(t, att, 3)); diff != "" {
		t.Error(diff)
	}
	b.await(complete)
}

// A client may give up while its messages are fetched. Then the session is offline, so that it expires, and
// has all messages in their order when the client returns.
func TestClientGivesUp(t *testing.T) {
	w := newWorld(t)
	a, b := w.nodes[1], w.nodes[2]
	a.connect()
	a.deliver("1", "2", "3")
	ctx, cancel := context.WithCancel(t.Context())
	hasGivenUp := make(chan struct{})
	a.onHandOver.Store(new(func() { cancel(); <-hasGivenUp }))
	end := b.receiver.BeginRegistration(sid)
	_, err := b.receiver.Open(ctx, openRequest(), w.register(b))
	end()
	b.deliver("4")
	close(hasGivenUp)
	if info, _ := b.queues.Info(sid); !errors.Is(err, context.Canceled) || info.OfflineSince.IsZero() {
		t.Errorf("error %v, offline since %v", err, info.OfflineSince)
	}
	b.await(complete)
	_, att, c := b.connect()
	if diff := cmp.Diff([]string{"1", "2", "3", "4"}, c.receive(t, att, 4)); diff != "" {
		t.Error(diff)
	}
}

// A leave moves an offline session. If its client connects meanwhile, a new transfer replaces that of the leave, which has not failed.
func TestClientConnectsWhileItsOfflineSessionMoves(t *testing.T) {
	w := newWorld(t)
	a, b := w.nodes[1], w.nodes[2]
	a.connect()
	a.deliver("1", "2", "3")
	w.register(b)
	w.change(func(s *state.Session) { s.OfflineSince = 1 })
	hasReturned := make(chan struct{})
	a.onHandOver.Store(new(func() {
		a.cannotRead.Store(true)
		w.register(b)
		close(hasReturned)
	}))
	if err := b.receiver.FetchOffline(t.Context(), sid); err != nil {
		t.Error(err)
	}
	<-hasReturned
	a.cannotRead.Store(false)
	_, att, c := b.connect()
	if diff := cmp.Diff([]string{"1", "2", "3"}, c.receive(t, att, 3)); diff != "" {
		t.Error(diff)
	}
}

// The client has begun to register while the node was adopting its session.
func TestAdoptionLeavesTheQueueToAConnectingClient(t *testing.T) {
	w := newWorld(t)
	a, b := w.nodes[1], w.nodes[2]
	a.connect()
	w.register(b)
	w.change(func(s *state.Session) { s.OfflineSince = 1 })
	endAdoption, endClient := b.receiver.BeginRegistration(sid), b.receiver.BeginRegistration(sid)
	if err := b.receiver.FetchOffline(t.Context(), sid); err != nil || b.receiver.cfg.Queues.HasQueue(sid) {
		t.Errorf("the adoption has opened the queue, and could overwrite the epoch of the client: %v", err)
	}
	endAdoption()
	b.connect()
	endClient()
}

// The client is told to discard its messages in flight if missing nodes have used both halves of the
// packet identifiers.
func TestMissingNodesUsedAllPacketIDs(t *testing.T) {
	w := newWorld(t)
	a, b, c := w.nodes[1], w.nodes[2], w.nodes[3]
	a.connect()
	w.setDown(a, true)
	b.connect()
	w.setDown(b, true)
	got, _, _ := c.connect()
	if diff := cmp.Diff(Result{ReportAsNew: true, PreviousIncomplete: true}, got, cmpopts.IgnoreFields(Result{}, "Wait", "Queue")); diff != "" {
		t.Error(diff)
	}
}

// New messages are accepted as soon as the store works again, so the old ones must not wait for a pause.
func TestFetchResumesWithTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := w.nodes[1], w.nodes[2]
		a.connect()
		a.deliver("1")
		replica := storetest.Attach(b.store)
		replica.Refuses.Store(true)
		_, att, client := b.connect()
		time.Sleep(time.Minute)
		replica.Refuses.Store(false)
		time.Sleep(2 * storePoll)
		b.deliver("2")
		if got := client.receive(t, att, 1); got[0] != "1" {
			t.Errorf("the client got %v first", got)
		}
	})
}

// Sources that answer are no reason for a reset. If their messages cannot be stored here, the client has to try again.
func TestFailedStoreDoesNotResetTheSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b, c := w.nodes[1], w.nodes[2], w.nodes[3]
		a.connect()
		a.deliver("1")
		w.setDown(a, true)
		b.connect()
		b.deliver("2")
		w.setDown(a, false)
		replica := storetest.Attach(c.store)
		replica.Refuses.Store(true)
		got, err := c.receiver.Open(t.Context(), openRequest(), w.register(c))
		if s, _ := w.Session(sid); !errors.Is(err, msgstore.ErrNoCopy) || got.ReportAsNew || s.Forgotten != 0 {
			t.Fatalf("error %v, result %+v, forgotten %d", err, got, s.Forgotten)
		}
		replica.Refuses.Store(false)
		got, att, client := c.connect()
		if messages := client.receive(t, att, 2); got.ReportAsNew || !slices.Equal(messages, []string{"1", "2"}) {
			t.Errorf("result %+v, messages %v", got, messages)
		}
	})
}

// A client that has ended its session on one node gets a new one on another, even if the end reaches the
// metadata after the registration.
func TestSessionEndedOnItsFormerNode(t *testing.T) {
	w := newWorld(t)
	a, b := w.nodes[1], w.nodes[2]
	a.connect()
	s, _ := w.Session(sid)
	onRecorded := a.sender.cfg.Ending.Begin(sid, s.Epoch)
	reg := w.register(b)
	time.AfterFunc(10*time.Millisecond, func() { onRecorded(true) })
	if _, err := b.receiver.Open(t.Context(), openRequest(), reg); !errors.Is(err, ErrEnded) {
		t.Errorf("error %v", err)
	}
}

// The metadata may give this node a session whose client has given up. A client that connects while the
// queue is being opened waits for that, and keeps its connection.
func TestClientConnectsWhileItsQueueIsOpened(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := w.nodes[1], w.nodes[2]
		a.connect()
		a.deliver("1", "2", "3")
		w.register(b)
		opening := make(chan struct{})
		b.onOpen.Store(new(func() {
			close(opening)
			synctest.Wait() // the client connects as far as it can
		}))
		b.receiver.Expect(sid)
		<-opening
		_, att, c := b.connect()
		if diff := cmp.Diff([]string{"1", "2", "3"}, c.receive(t, att, 3)); diff != "" {
			t.Error(diff)
		}
		b.await(complete)
		if c.closed.Load() {
			t.Error("the client has lost its queue")
		}
	})
}

// Operators see for which node a client has waited.
func TestWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b, c := w.nodes[1], w.nodes[2], w.nodes[3]
		a.connect()
		w.setDown(a, true)
		b.connect() // a remains a source
		w.setDown(a, false)
		a.onHandOver.Store(new(func() { time.Sleep(30 * time.Millisecond) }))
		if got, _, _ := c.connect(); got.Wait.Node != "n1" || got.Wait.Duration < 30*time.Millisecond {
			t.Errorf("waited %+v", got.Wait)
		}
		counts := map[string]uint64{}
		for _, s := range c.metrics.Samples() {
			if s.Name == waitTime {
				counts[s.Labels[0].Value] = s.Distribution.Count
			}
		}
		if diff := cmp.Diff(map[string]uint64{"n1": 1, "n2": 1}, counts); diff != "" {
			t.Error(diff)
		}
	})
}

// The former owner hands over nothing once the session has returned to it.
func TestSessionHasReturned(t *testing.T) {
	w := newWorld(t)
	a, b := w.nodes[1], w.nodes[2]
	a.connect()
	claim := claimOf(new(w.register(b).Session))
	isTheirs, err := a.sender.CheckClaim(t.Context(), b.id, claim)
	if err != nil {
		t.Fatal(err)
	}
	w.register(a)
	a.deliver("1", "2")
	if _, err := a.sender.ReadQueue(t.Context(), &clusterpb.ReadQueueRequest{Claim: claim, Limit: 10}, isTheirs); !errors.Is(err, queue.ErrNotOwner) {
		t.Error(err)
	}
	if _, err := a.sender.CheckClaim(t.Context(), b.id, claim); status.Code(err) != codes.FailedPrecondition {
		t.Error(err)
	}
	if info, _ := a.queues.Info(sid); info.Pending+info.Inflight != 2 {
		t.Errorf("%d of 2 messages are left", info.Pending+info.Inflight)
	}
}

// A transfer that is replaced before it starts reports its sources as missing. Otherwise CONNECT would
// reuse packet identifiers of the former owner, and the client would take a new message for a repetition.
func TestReplacedTransferHasFetchedNothing(t *testing.T) {
	w := newWorld(t)
	a, b := w.nodes[1], w.nodes[2]
	a.connect()
	a.deliver("1")
	reg := w.register(b)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	replaced := &transfer{r: b.receiver, id: sid, epoch: reg.Epoch, asked: make(chan firstAnswers, 1), answeredAt: map[message.NodeID]time.Time{}}
	replaced.run(ctx)
	if got := <-replaced.asked; len(got.missing) != 1 || got.missing[0] != a.id {
		t.Errorf("missing: %v", got.missing)
	}
}

// TestLateStartKeepsTheTransfer: a task that has waited behind others starts a transfer for an earlier registration.
func TestLateStartKeepsTheTransfer(t *testing.T) {
	w := newWorld(t)
	a, b := w.nodes[1], w.nodes[2]
	a.connect()
	earlier, _ := w.Session(sid)
	w.setDown(a, true)
	b.connect()
	b.await(incomplete)
	<-b.receiver.Start(sid, earlier.Epoch).asked
	if b.receiver.countIncomplete() != 1 {
		t.Error("the transfer of the present registration has ended")
	}
}

// A transfer stops once the session has left, but not for the end of an earlier registration.
func TestCancel(t *testing.T) {
	w := newWorld(t)
	a, b := w.nodes[1], w.nodes[2]
	a.connect()
	w.setDown(a, true)
	b.connect()
	b.receiver.Cancel(sid)
	b.await(incomplete)
	w.register(a)
	b.receiver.Cancel(sid)
	b.await(complete)
}

// A node that was cut off may find in one step that a session has left it and has returned.
func TestQueueOfAFormerTenureIsNotOpen(t *testing.T) {
	w := newWorld(t)
	a, b := w.nodes[1], w.nodes[2]
	a.connect()
	if s, _ := w.Session(sid); !a.receiver.isOpen(s) {
		t.Error("the queue of a connected client is not open")
	}
	w.register(b)
	returned := w.register(a).Session
	if a.receiver.isOpen(&returned) {
		t.Error("the queue of the former tenure counts as open")
	}
	if err := a.receiver.openOffline(&returned); err != nil || !a.receiver.isOpen(&returned) {
		t.Errorf("the queue is not open after it was opened again: %v", err)
	}
}

func TestSessionMovesOnBeforeItsQueueIsOpen(t *testing.T) {
	w := newWorld(t)
	a, b, c := w.nodes[1], w.nodes[2], w.nodes[3]
	a.connect()
	a.deliver("1")
	endRegistration := b.receiver.BeginRegistration(sid)
	w.register(b)
	_, att, client := c.connect()
	endRegistration()
	c.deliver("2")
	if diff := cmp.Diff([]string{"1", "2"}, client.receive(t, att, 2)); diff != "" {
		t.Error(diff)
	}
	if c.await(complete); a.queues.HasQueue(sid) || b.queues.HasQueue(sid) {
		t.Error("a former owner has kept the session")
	}
}

// The source serves the session without a majority between two pages, and accepts a message that belongs to the first one.
func TestSourceChangesBetweenPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := w.nodes[1], w.nodes[2]
		a.connect()
		a.deliver("1", "2", "3")
		serveAlone := func() {
			_, _ = a.queues.Open(openRequest())
			m := &message.Message{ID: message.ID{Origin: 8, Sequence: 1}, Topic: "t", Payload: []byte("0"), QoS: 1}
			a.queues.Deliver(sid, queue.Delivery{Message: m, QoS: 1, Ticket: ticket.Ticket{ID: ticket.ID{Run: 8, Time: 1}}}, func(error) {})
		}
		a.onHandOver.Store(new(func() { a.onHandOver.Store(&serveAlone) }))
		_, att, c := b.connect()
		b.await(complete)
		if diff := cmp.Diff([]string{"0", "1", "2", "3"}, slices.Sorted(slices.Values(c.receive(t, att, 4)))); diff != "" {
			t.Error(diff)
		}
	})
}

// Node 1 still has a message that the client has completed on node 2, which is down.
func TestMessageOfAMissingOwnerIsNotRepeated(t *testing.T) {
	for _, next := range []message.NodeID{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			a, b, owner := w.nodes[1], w.nodes[2], w.nodes[next]
			a.connect()
			a.deliver("1", "2")
			a.missesDeletion.Store(true)
			_, att, c := b.connect()
			c.receive(t, att, 1)
			if err := errors.Join(att.Pubrec(c.lastID, packet.Success), att.Pubcomp(c.lastID)); err != nil {
				t.Fatal(err)
			}
			a.missesDeletion.Store(false)
			w.setDown(b, true)
			_, att, c = owner.connect()
			owner.deliver("3")
			got := c.receive(t, att, 1)
			w.setDown(b, false)
			owner.await(complete)
			if diff := cmp.Diff([]string{"3", "2"}, append(got, c.receive(t, att, 1)...)); diff != "" {
				t.Errorf("on node %d: %s", next, diff)
			}
		})
	}
}

// The transfer of an earlier registration ends at its next attempt, so it does not stand for the present one.
func TestTransferFollowsAFailedRegistration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := w.nodes[1], w.nodes[2]
		a.connect()
		a.deliver("1")
		w.setDown(a, true)
		b.connect()
		end := b.receiver.BeginRegistration(sid)
		w.register(b)
		end()
		synctest.Wait()
		w.setDown(a, false)
		time.Sleep(2 * firstPause)
		if s, _ := w.Session(sid); len(s.Sources) > 0 {
			t.Errorf("the session still has the sources %v", s.Sources)
		}
	})
}

// Node 1 is down, and the message arrives after its last tenure.
func TestMessageDoesNotWaitForAnEarlierOwner(t *testing.T) {
	for name, tenures := range map[string]struct{ before, after []message.NodeID }{
		"a later owner is merged":        {before: []message.NodeID{1, 2}, after: []message.NodeID{3}},
		"its node had an earlier tenure": {before: []message.NodeID{2, 1, 2}},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			w.setDown(w.nodes[1], true)
			for _, id := range tenures.before[:len(tenures.before)-1] {
				w.register(w.nodes[id])
			}
			w.nodes[2].connect()
			w.nodes[2].deliver("1")
			for _, id := range tenures.after {
				w.register(w.nodes[id])
			}
			owner := w.nodes[4]
			_, att, c := owner.connect()
			owner.deliver("2")
			if got := c.receive(t, att, 1); got[0] != "1" {
				t.Errorf("%s: got %v", name, got)
			}
		})
	}
}

func TestReachableSourceIsAskedOften(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := w.nodes[1], w.nodes[2]
		a.connect()
		a.deliver("1")
		a.cannotRead.Store(true)
		b.connect()
		time.Sleep(70 * time.Second)
		a.cannotRead.Store(false)
		time.Sleep(5 * time.Second)
		if s, _ := w.Session(sid); len(s.Sources) > 0 {
			t.Errorf("the session still has the sources %v", s.Sources)
		}
	})
}

// A leader may drop the registration, and the messages in its queue would then belong to no source.
func TestUnconfirmedRegistrationGetsNoQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		n := w.nodes[1]
		w.register(n)
		for _, isProvisional := range []bool{true, false} {
			n.isProvisional.Store(isProvisional)
			if n.receiver.FetchAll(); n.queues.HasQueue(sid) == isProvisional {
				t.Errorf("provisional: %v, queue: %v", isProvisional, n.queues.HasQueue(sid))
			}
		}
	})
}

// The client returns before the first node has deleted the queue of its former session.
func TestQueueOfAnEndedSessionIsNotResumed(t *testing.T) {
	w := newWorld(t)
	a, b := w.nodes[1], w.nodes[2]
	a.connect()
	a.deliver("1")
	w.register(b)
	reg := w.register(a)
	reg.Sources, reg.CleanStartStamp = reg.Sources[1:], 1
	if q, err := a.receiver.openQueue(openRequest(), reg); err != nil || q.Info().Pending+q.Info().Inflight > 0 {
		t.Errorf("the new session has the old message: %v", err)
	}
}

// Node 1 is down, and the message has arrived on node 2 after that tenure. The session then returns to node 2.
func TestMessageOfAnOwnTenureDoesNotWaitForAnEarlierOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		owner := w.nodes[2]
		w.register(w.nodes[1])
		w.setDown(w.nodes[1], true)
		owner.connect()
		owner.deliver("1")
		w.register(w.nodes[3])
		_, att, c := owner.connect()
		owner.deliver("2")
		if got := c.receive(t, att, 1); got[0] != "1" {
			t.Errorf("got %v", got)
		}
	})
}

// The client has the identifier of a removed node, and completes the message under another one.
func TestSourceThatWasSkippedReleasesItsIdentifiers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := w.nodes[1], w.nodes[2]
		d := queue.Delivery{Message: &message.Message{ID: message.ID{Origin: 8}, Topic: "t", QoS: 2}, QoS: 2, Ticket: ticket.Ticket{ID: ticket.ID{Run: 8, Time: 1}}}
		_, att, first := a.connect()
		a.queues.Deliver(sid, d, func(error) {})
		first.receive(t, att, 1)
		w.setDown(a, true)
		_, att, second := b.connect()
		b.queues.Deliver(sid, d, func(error) {})
		second.receive(t, att, 1)
		w.setDown(a, false)
		b.await(complete)
		if got := att.Pull(nil, 10); len(got) != 1 || !got[0].Pubrel || got[0].PacketID != first.lastID {
			t.Errorf("got %+v, want PUBREL %d", got, first.lastID)
		}
	})
}

// A wipe of the metadata deletes the records that show a split brain.
func TestSourceFromBeforeAWipeReleasesItsIdentifiers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := w.nodes[1], w.nodes[2]
		d := queue.Delivery{Message: &message.Message{ID: message.ID{Origin: 8}, Topic: "t", QoS: 2}, QoS: 2, Ticket: ticket.Ticket{ID: ticket.ID{Run: 8, Time: 1}}}
		_, att, first := a.connect()
		a.queues.Deliver(sid, d, func(error) {})
		first.receive(t, att, 1)
		w.change(func(s *state.Session) { s.Owner = b.id })
		_, att, second := b.connect()
		b.queues.Deliver(sid, d, func(error) {})
		second.receive(t, att, 1)
		if err := errors.Join(att.Pubrec(second.lastID, packet.Success), att.Pubcomp(second.lastID)); err != nil {
			t.Fatal(err)
		}
		w.change(func(s *state.Session) { s.Sources = []state.Source{{Node: a.id, Epoch: message.Epoch{Cluster: 9}}} })
		b.receiver.FetchAll()
		b.await(complete)
		if got := att.Pull(nil, 10); len(got) != 1 || !got[0].Pubrel || got[0].PacketID != first.lastID {
			t.Errorf("got %+v, want PUBREL %d", got, first.lastID)
		}
	})
}

// The copy of a removed node may show that it has delivered a message, so the message waits while that copy cannot be read.
func TestMessageWaitsForTheCopyOfARemovedNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		removed, owner, holder := w.nodes[1], w.nodes[2], w.nodes[3]
		removed.connect()
		w.setDown(removed, true)
		w.setDown(holder, true)
		synctest.Wait()
		w.members = slices.DeleteFunc(w.members, func(m *state.Member) bool { return m.ID == removed.id })
		w.replicas = map[message.NodeID]state.Replica{removed.id: {Node: removed.id, Holder: holder.id, Store: 5}}
		_, att, client := owner.connect()
		m := &message.Message{ID: message.ID{Origin: 8}, Topic: "t", QoS: 2, Payload: []byte("in doubt")}
		owner.queues.Deliver(sid, queue.Delivery{Message: m, QoS: 2, Stamp: 1}, func(error) {})
		owner.deliver("new")
		if got := client.receive(t, att, 1); got[0] != "new" {
			t.Errorf("the client got %v", got)
		}

		synctest.Wait()
		droppedAt := time.Now()
		w.mu.Lock()
		w.replicas = nil
		w.mu.Unlock()
		w.changes.Wake()
		if got := client.receive(t, att, 1); got[0] != "in doubt" || time.Since(droppedAt) >= firstPause/2 {
			t.Errorf("the client got %v, %v after the copy was dropped", got, time.Since(droppedAt))
		}
	})
}

func TestClientWaitsWhileTheStoreRefusesItsQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := w.nodes[1], w.nodes[2]
		a.connect()
		a.deliver("1")
		replica := storetest.Attach(b.store)
		replica.Refuses.Store(true)
		time.AfterFunc(storePoll/2, func() { replica.Refuses.Store(false) })
		if got, _, _ := b.connect(); got.PreviousIncomplete || got.Queue.Info().Inflight != 1 {
			t.Errorf("the client is served without its queue: %+v", got)
		}
	})
}

func TestClientWaitsForTheStoreButNotForAMissingSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b, c := w.nodes[1], w.nodes[2], w.nodes[3]
		a.connect()
		a.deliver("1")
		w.setDown(a, true)
		b.connect()
		b.deliver("2")
		c.timeout = time.Hour
		replica := storetest.Attach(c.store)
		replica.Refuses.Store(true)
		time.AfterFunc(time.Second, func() { replica.Refuses.Store(false) })
		began := time.Now()
		if got, _, _ := c.connect(); got.PreviousIncomplete || time.Since(began) > 2*time.Second {
			t.Errorf("the result after %v is %+v", time.Since(began), got)
		}
	})
}

// A dispatcher that got no answer has offered a job to both nodes. The former one has returned it to the group when the session ended.
func TestEndedSourceAccountsForItsJobs(t *testing.T) {
	w := newWorld(t)
	a, b := w.nodes[1], w.nodes[2]
	a.connect()
	job := ticket.Ticket{ID: ticket.ID{Run: 9, Time: 2}, Previous: 1}
	a.formerTickets.Add(job)
	s, _ := w.Session(sid)
	a.sender.cfg.Ending.Begin(sid, s.Epoch)(true)
	if _, err := b.receiver.Open(t.Context(), openRequest(), w.register(b)); !errors.Is(err, ErrEnded) || !b.receiver.cfg.Queues.HasSeen(sid, job.ID) {
		t.Errorf("the new owner would make a dead letter of the job too; error %v", err)
	}
}

// The owner serves its client without a source. The next owner has to learn of that from the queue.
func TestSkippedSourceIsRecordedAsASplitBrain(t *testing.T) {
	for _, isSourceDown := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			source, owner := w.nodes[1], w.nodes[2]
			source.connect()
			w.setDown(source, isSourceDown)
			owner.connect()
			w.change(func(s *state.Session) { s.Sources = nil })
			if next, _, _ := w.nodes[3].connect(); next.Queue.Info().HasDiverged != isSourceDown {
				t.Errorf("the source was down: %v, but the history is %+v", isSourceDown, next.Queue.Info().History)
			}
		})
	}
}
