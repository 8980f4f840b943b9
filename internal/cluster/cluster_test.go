package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

const cookie = "a cookie that is long enough"

func durable(id string) session.RegisterRequest {
	return session.RegisterRequest{ID: message.SessionID{ClientID: id}, Durable: true, Expiry: message.NeverExpires, Options: unlimited()}
}

func (n *node) register(t *testing.T, r session.RegisterRequest) session.Registration {
	t.Helper()
	reg, err := n.Register(context.Background(), r)
	if err != nil {
		t.Fatal(err)
	}
	return reg
}

func (n *node) end(reg session.Registration, r session.RegisterRequest) {
	n.OnConnectionEnded(context.Background(), session.ConnectionEnd{ID: r.ID, Epoch: reg.Epoch, Durable: r.Durable, Expiry: r.Expiry, At: time.Now()})
	n.AwaitRecordedEnds(context.Background())
}

func leaveRequest(n *node, kill bool, timeout time.Duration) *pb.LeaveClusterRequest {
	return &pb.LeaveClusterRequest{Node: n.name, KillSessions: kill, SummaryInterval: durationpb.New(time.Second), Timeout: durationpb.New(timeout)}
}

func size(n *node, want int) func() error {
	return func() error {
		v := n.Show()
		running := 0
		for _, m := range v.GetMembers() {
			if m.GetRunning() {
				running++
			}
		}
		if len(v.Members) != want || running != want || !v.GetHasQuorum() {
			return fmt.Errorf("%s sees %d members, %d running, quorum %v", n.name, len(v.Members), running, v.GetHasQuorum())
		}
		return nil
	}
}

func TestJoinMakesOneCluster(t *testing.T) {
	a, b, c := start(t, "a@127.0.0.1", cookie), start(t, "b@127.0.0.1", cookie), start(t, "c@127.0.0.1", cookie)
	before := b.register(t, durable("from-b"))
	b.end(before, durable("from-b"))
	var steps []pb.JoinPhase
	if _, err := b.Join(context.Background(), a.discovery(), func(step pb.JoinPhase, _ string) { steps = append(steps, step) }); err != nil {
		t.Fatal(err)
	}
	if len(steps) < 4 || steps[0] != pb.JoinPhase_JOIN_PHASE_CONNECT || steps[len(steps)-1] != pb.JoinPhase_JOIN_PHASE_MERGE {
		t.Errorf("progress %v", steps)
	}
	if err := c.join(t, b); err != nil { // any member can be the discovery node
		t.Fatal(err)
	}
	for _, n := range []*node{a, b, c} {
		await(t, "three members", size(n, 3))
		if s, ok := n.meta.Session(message.SessionID{ClientID: "from-b"}); !ok || s.Owner != b.cfg.Self {
			t.Errorf("%s: the session that b had before is %+v", n.name, s)
		}
	}
}

func TestJoinIsRefused(t *testing.T) {
	a, b := startTwo(t)
	lone, sameName, stranger := start(t, "lone@127.0.0.1", cookie), start(t, "a@127.0.0.1", cookie), start(t, "s@127.0.0.1", "quite another cookie")
	for _, c := range []struct {
		what string
		n    *node
		to   string
		want pb.ErrorReason
		text string
	}{
		{"nobody there", lone, "x@127.0.0.1:1", pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE, "127.0.0.1:1"},
		{"no node name", lone, "127.0.0.1", pb.ErrorReason_ERROR_REASON_BAD_NODE_NAME, "name@host"},
		{"itself by name", lone, "lone@127.0.0.1", pb.ErrorReason_ERROR_REASON_SELF_JOIN, "itself"},
		{"itself by address", lone, "x@" + lone.cfg.Address, pb.ErrorReason_ERROR_REASON_SELF_JOIN, "itself"},
		{"twice", b, a.discovery(), pb.ErrorReason_ERROR_REASON_ALREADY_MEMBER, "already"},
		{"has other members", a, lone.discovery(), pb.ErrorReason_ERROR_REASON_HAS_MEMBERS, "b@127.0.0.1"},
		{"name is taken", sameName, b.discovery(), pb.ErrorReason_ERROR_REASON_NAME_TAKEN, "a@127.0.0.1"},
		{"wrong cookie", stranger, a.discovery(), pb.ErrorReason_ERROR_REASON_UNSPECIFIED, "distributed_cookie"},
	} {
		cluster, _ := c.n.meta.View().Cluster()
		members := len(c.n.meta.Members())
		_, err := c.n.Join(context.Background(), c.to, func(pb.JoinPhase, string) {})
		if apierror.ReasonOf(err) != c.want || !strings.Contains(err.Error(), c.text) {
			t.Errorf("%s: %v", c.what, err)
		}
		if now, _ := c.n.meta.View().Cluster(); now != cluster || len(c.n.meta.Members()) != members {
			t.Errorf("%s: the node was changed", c.what)
		}
		if _, err := c.n.meta.SetRoutes(context.Background(), "", []string{"f"}, meta.Options{}); err != nil {
			t.Errorf("%s: the node cannot write any more: %v", c.what, err)
		}
	}
	for _, n := range []*node{a, b} {
		await(t, "two members", size(n, 2))
	}
}

// A node with the cookie may search for a cluster and join it. Changes for other nodes require
// membership, and no node may act under the id of another.
func TestStrangerWithTheCookieChangesNothing(t *testing.T) {
	a, b := startTwo(t)
	stranger := start(t, "s@127.0.0.1", cookie)
	ctx := t.Context()
	conn, _, err := stranger.port.DialAddress(ctx, a.cfg.Address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	calls, metadata := clusterpb.NewClusterServiceClient(conn), metapb.NewMetaClient(conn)
	transfers := clusterpb.NewTransferServiceClient(conn)
	id := &clusterpb.SessionID{ClientId: "c"}
	for what, call := range map[string]func() error{
		"remove": func() error {
			_, err := metadata.Control(ctx, &metapb.ControlRequest{Action: &metapb.ControlRequest_Remove{Remove: uint64(b.cfg.Self)}})
			return err
		},
		"add": func() error {
			_, err := metadata.Control(ctx, &metapb.ControlRequest{Action: &metapb.ControlRequest_Add{Add: &metapb.Member{Id: 99, Name: "x@127.0.0.1", Address: "127.0.0.1:1"}}})
			return err
		},
		"probe of another": func() error {
			_, err := metadata.Control(ctx, &metapb.ControlRequest{Action: &metapb.ControlRequest_Probe{Probe: &metapb.Hello{Node: uint64(b.cfg.Self), Address: "127.0.0.1:1"}}})
			return err
		},
		"forward as another": func() error {
			st, err := metadata.Forward(ctx)
			if err == nil {
				err = st.Send(&metapb.FromMember{Hello: &metapb.Hello{Node: uint64(b.cfg.Self)}})
			}
			if err == nil {
				_, err = st.Recv()
			}
			return err
		},
		"admit another": func() error {
			_, err := calls.Admit(ctx, &clusterpb.AdmitRequest{Member: &clusterpb.Member{Id: 99, Name: "x@127.0.0.1", Address: "127.0.0.1:1"}})
			return err
		},
		"withdraw another": func() error {
			_, err := calls.Withdraw(ctx, &clusterpb.WithdrawRequest{Node: uint64(b.cfg.Self)})
			return err
		},
		"read queue": func() error { _, err := transfers.ReadQueue(ctx, &clusterpb.ReadQueueRequest{}); return err },
		"read replica": func() error {
			_, err := transfers.ReadQueue(ctx, &clusterpb.ReadQueueRequest{ReplicaOf: 1})
			return err
		},
		"delete queue": func() error { _, err := transfers.DeleteQueue(ctx, &clusterpb.DeleteQueueRequest{}); return err },
		"report taken": func() error { _, err := transfers.ReportTaken(ctx, &clusterpb.ReportTakenRequest{}); return err },
		"adopt":        func() error { _, err := calls.Adopt(ctx, &clusterpb.AdoptRequest{Session: id}); return err },
		"leave": func() error {
			st, err := calls.Leave(ctx, &clusterpb.LeaveRequest{KillSessions: true})
			if err == nil {
				_, err = st.Recv()
			}
			return err
		},
	} {
		if err := call(); err == nil {
			t.Errorf("%s: allowed", what)
		}
	}
	for _, n := range []*node{a, b} {
		await(t, "two members", size(n, 2))
	}
	if m, _ := a.meta.Member(b.cfg.Self); m.Address != b.cfg.Address {
		t.Errorf("b's address is %s now", m.Address)
	}
}

// A join that fails after the admission is undone on both sides.
func TestJoinThatIsCancelledChangesNothing(t *testing.T) {
	a, b := start(t, "a@127.0.0.1", cookie), start(t, "b@127.0.0.1", cookie)
	own, _ := b.meta.View().Cluster()
	ctx, cancel := context.WithCancel(context.Background())
	_, err := b.Join(ctx, a.discovery(), func(step pb.JoinPhase, _ string) {
		if step == pb.JoinPhase_JOIN_PHASE_CATCH_UP {
			cancel()
		}
	})
	if err == nil {
		t.Skip("the node had caught up before the cancellation was seen")
	}
	await(t, "the admission is taken back", size(a, 1))
	await(t, "the node is as before", size(b, 1))
	if now, _ := b.meta.View().Cluster(); now != own {
		t.Errorf("cluster %v, was %v", now, own)
	}
	if err := b.join(t, a); err != nil {
		t.Errorf("a second join: %v", err)
	}
}

func TestSessionMovesWithItsQueue(t *testing.T) {
	a, b := startTwo(t)
	r := durable("mover")
	first := a.register(t, r)
	if first.Present {
		t.Error("a new session is present")
	}
	a.queues.add(r.ID, 250)
	second := b.register(t, r)
	if !second.Present || second.Epoch.Compare(first.Epoch, first.Epoch.Cluster) <= 0 {
		t.Errorf("%+v after %+v", second, first)
	}
	if w := second.HandoverWait; first.HandoverWait != nil || w == nil || w.Node != a.name || w.Duration <= 0 {
		t.Errorf("waited %+v, then %+v", first.HandoverWait, w)
	}
	if n := b.queues.len(r.ID); n != 250 {
		t.Errorf("%d of 250 messages moved", n)
	}
	if got := a.sessions.reason(r.ID); got != takenOver {
		t.Errorf("the old connection ended with %v", got)
	}
	await(t, "the source forgets the queue", func() error {
		if _, there := a.queues.Info(r.ID); there {
			return errors.New("it is still there")
		}
		if s, _ := a.meta.Session(r.ID); len(s.Sources) > 0 {
			return errors.New("the source is not removed")
		}
		return nil
	})
}

// A page may exceed the default message size of gRPC.
func TestLongMessagesMove(t *testing.T) {
	a, b := startTwo(t)
	r := durable("mover")
	a.register(t, r)
	const n = 12
	a.queues.addOfSize(r.ID, n-1, 600<<10)
	a.queues.addOfSize(r.ID, 1, 6<<20)
	b.timeout.Store(int64(time.Minute)) // after it, the registration would return without the last page
	b.register(t, r)
	if got := b.queues.len(r.ID); got != n {
		t.Errorf("%d of %d messages moved", got, n)
	}
}

func TestCleanSessionIsRemovedAtItsEnd(t *testing.T) {
	a := start(t, "a@127.0.0.1", cookie)
	r := session.RegisterRequest{ID: message.SessionID{ClientID: "c"}, CleanStart: true}
	reg := a.register(t, r)
	a.end(reg, r)
	if _, ok := a.meta.Session(r.ID); ok {
		t.Error("it is still registered")
	}
}

// The owner closes the connection of its client, whichever node was asked.
func TestDisconnectOnTheOwner(t *testing.T) {
	a, b := startTwo(t)
	r := durable("c")
	a.register(t, r)
	if err := b.meta.WaitApplied(t.Context(), a.meta.Applied()); err != nil {
		t.Fatal(err)
	}
	req := &pb.DisconnectSessionRequest{ClientId: "c"}
	if res, err := b.Disconnect(t.Context(), req); err != nil || !res.GetDisconnected() || res.GetNode() != a.name {
		t.Errorf("%v %v", res, err)
	}
	if got := a.sessions.reason(r.ID); got != administrative {
		t.Errorf("the connection ended with %v", got)
	}
	a.stop()
	await(t, "the link is down", func() error {
		if b.port.IsUp(a.cfg.Self) {
			return errors.New("it is up")
		}
		return nil
	})
	if _, err := b.Disconnect(t.Context(), req); apierror.ReasonOf(err) != pb.ErrorReason_ERROR_REASON_NODE_DOWN {
		t.Errorf("without the owner: %v", err)
	}
}

func TestDisconnectWithCleanupRemovesTheSessionEverywhere(t *testing.T) {
	a, b := startTwo(t)
	r := durable("c")
	reg := a.register(t, r)
	a.queues.add(r.ID, 3)
	a.end(reg, r)
	if res, err := b.Disconnect(context.Background(), &pb.DisconnectSessionRequest{ClientId: "c", Cleanup: true}); err != nil || !res.GetCleaned() {
		t.Fatalf("%v %v", res, err)
	}
	await(t, "the queue is gone", func() error {
		if _, there := a.queues.Info(r.ID); there {
			return errors.New("it is still there")
		}
		return nil
	})
	if res, err := b.Disconnect(context.Background(), &pb.DisconnectSessionRequest{ClientId: "nobody", Cleanup: true}); err != nil || res.GetCleaned() {
		t.Errorf("an unknown client: %v %v", res, err)
	}
}

func TestLeaveMovesQueuesAndRemovesTheNode(t *testing.T) {
	a, b, c := startThree(t)
	for i := range 6 {
		r := durable(fmt.Sprint("s", i))
		reg := c.register(t, r)
		c.queues.add(r.ID, 10)
		c.end(reg, r)
	}
	outcome, err := a.Leave(context.Background(), leaveRequest(c, false, 5*time.Second), func(*pb.LeaveProgress) {})
	if outcome != pb.LeaveOutcome_LEAVE_OUTCOME_CORDONED || err != nil || len(a.meta.Members()) != 3 {
		t.Fatalf("without -k: %v %v", outcome, err)
	}
	var last *pb.LeaveProgress
	outcome, err = a.Leave(context.Background(), leaveRequest(c, true, 5*time.Second), func(p *pb.LeaveProgress) {
		if p.Phase == pb.LeavePhase_LEAVE_PHASE_MIGRATE {
			last = p
		}
	})
	if outcome != pb.LeaveOutcome_LEAVE_OUTCOME_LEFT || err != nil {
		t.Fatalf("with -k: %v %v", outcome, err)
	}
	if last.QueuesDone != 6 || last.MessagesDone != 60 {
		t.Errorf("progress %+v", last)
	}
	<-c.left
	for _, n := range []*node{a, b} {
		await(t, "two members", size(n, 2))
		moved := 0
		for i := range 6 {
			moved += n.queues.len(message.SessionID{ClientID: fmt.Sprint("s", i)})
		}
		if moved != 30 {
			t.Errorf("%s took %d messages of 60", n.name, moved)
		}
	}
}

// A leave waits until the messages of a session that moved earlier are fetched.
func TestLeaveWaitsForQueuesThatMove(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	a, b := startTwo(t)
	r := durable("mover")
	b.register(t, r)
	b.queues.add(r.ID, 250)
	a.queues.replica.Refuses.Store(true)
	a.timeout.Store(int64(50 * time.Millisecond))
	a.register(t, r)
	left := make(chan error, 1)
	go func() {
		_, err := a.Leave(context.Background(), leaveRequest(b, true, 10*time.Second), func(*pb.LeaveProgress) {})
		left <- err
	}()
	select {
	case err := <-left: // too early, which is to show below
		left <- err
	case <-time.After(time.Second):
	}
	a.queues.replica.Refuses.Store(false)
	a.receiver.Retry()
	if err := <-left; err != nil {
		t.Fatal(err)
	}
	if n := a.queues.len(r.ID); n != 250 {
		t.Errorf("%d of 250 messages moved", n)
	}
}

// A leave ends when its node is stopped.
func TestStoppedDuringALeave(t *testing.T) {
	a := start(t, "a@127.0.0.1", cookie)
	a.stop()
	if err := a.awaitEmpty(t.Context(), time.Hour); apierror.ReasonOf(err) != pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE {
		t.Error(err)
	}
}

// A node serves again after a failed or cancelled leave, unless it was out of service before.
func TestLeaveTakenBack(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	a, b := startTwo(t)
	leave := func(kill, cancel bool, want pb.LeaveOutcome, fails pb.ErrorReason, cordoned bool) {
		t.Helper()
		r := leaveRequest(b, kill, 100*time.Millisecond)
		r.Cancel = cancel
		got, err := a.Leave(t.Context(), r, func(*pb.LeaveProgress) {})
		if apierror.ReasonOf(err) != fails || err == nil && got != want || b.IsCordoned() != cordoned {
			t.Errorf("%v: %v, %v; cordoned %v", r, got, err, b.IsCordoned())
		}
	}
	b.sessions.stay.Store(1)
	leave(true, false, 0, pb.ErrorReason_ERROR_REASON_SESSIONS_ONLINE, false)
	leave(false, false, pb.LeaveOutcome_LEAVE_OUTCOME_CORDONED, 0, true)
	leave(true, false, 0, pb.ErrorReason_ERROR_REASON_SESSIONS_ONLINE, true)
	leave(false, true, pb.LeaveOutcome_LEAVE_OUTCOME_RETURNED, 0, false)
	leave(false, true, pb.LeaveOutcome_LEAVE_OUTCOME_RETURNED, 0, false)
}

func TestLeaveOfUnknownNodeIsRefused(t *testing.T) {
	a := start(t, "a@127.0.0.1", cookie)
	_, err := a.Leave(t.Context(), &pb.LeaveClusterRequest{Node: "x@127.0.0.1"}, func(*pb.LeaveProgress) {})
	if apierror.ReasonOf(err) != pb.ErrorReason_ERROR_REASON_NODE_UNKNOWN {
		t.Error(err)
	}
}

// The only member stops instead of leaving, because its metadata is the only copy of the retained messages.
func TestLeaveOfOnlyMemberStopsIt(t *testing.T) {
	a := start(t, "a@127.0.0.1", cookie)
	if _, err := a.Leave(t.Context(), leaveRequest(a, true, time.Second), func(*pb.LeaveProgress) {}); err != nil || !a.isStopped.Load() {
		t.Errorf("stopped: %v, error: %v", a.isStopped.Load(), err)
	}
	select {
	case <-a.left:
		t.Error("the metadata would be set aside")
	default:
	}
}

func TestDeadNodeIsDeclaredDownAndCanBeForgotten(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	a, b, c := startThree(t)
	clean, kept := session.RegisterRequest{ID: message.SessionID{ClientID: "clean"}, CleanStart: true}, durable("kept")
	c.register(t, clean)
	c.register(t, kept)
	c.stop()
	await(t, "the dead node's clean session is gone", func() error {
		if _, ok := a.meta.Session(clean.ID); ok {
			return errors.New("it is still registered")
		}
		if s, ok := a.meta.Session(kept.ID); !ok || s.IsConnected() {
			return errors.New("the durable one is not offline")
		}
		return nil
	})
	outcome, err := b.Leave(context.Background(), leaveRequest(c, false, time.Second), func(*pb.LeaveProgress) {})
	if outcome != pb.LeaveOutcome_LEAVE_OUTCOME_FORGOTTEN || err != nil {
		t.Fatalf("%v %v", outcome, err)
	}
	s, ok := a.meta.Session(kept.ID)
	if !ok || s.Owner != a.cfg.Self && s.Owner != b.cfg.Self || len(s.Sources) != 1 {
		t.Errorf("the dead node's durable session is %+v", s)
	}
	await(t, "two members", size(a, 2))
}

// A failed leader can be removed at once: the call waits for the next leader.
func TestForgetLeader(t *testing.T) {
	a, b, c := startThree(t)
	await(t, "all vote", func() error {
		if n := len(b.meta.Status().Voters); n != 3 {
			return fmt.Errorf("%d do", n)
		}
		return nil
	})
	a.stop()
	await(t, "the leader is gone", func() error { // another may be there already, or not
		if b.port.IsUp(a.cfg.Self) {
			return errors.New("it is there")
		}
		return nil
	})
	outcome, err := b.Leave(context.Background(), leaveRequest(a, false, time.Minute), func(*pb.LeaveProgress) {})
	if outcome != pb.LeaveOutcome_LEAVE_OUTCOME_FORGOTTEN || err != nil {
		t.Fatalf("%v %v", outcome, err)
	}
	await(t, "two members", size(c, 2))
}

// The sessions of a removed member are taken over even if the node that removed it fails first.
func TestUnownedSessionsAreTakenOver(t *testing.T) {
	a, b, c := startThree(t)
	r := durable("left")
	b.register(t, r)
	gone := b.cfg.Self
	b.stop()
	await(t, "it is removed", func() error { return a.meta.RemoveMember(t.Context(), gone) })
	await(t, "the leader takes the session", func() error {
		a.takeOverUnowned()
		c.takeOverUnowned()
		if s, ok := a.meta.Session(r.ID); !ok || s.Owner == gone {
			return fmt.Errorf("%+v", s)
		}
		return nil
	})
}

func TestTwoNodesCannotForgetEachOther(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	a, b := startTwo(t)
	b.stop()
	await(t, "the quorum is lost", func() error {
		if a.meta.Status().Quorum {
			return errors.New("it is there")
		}
		return nil
	})
	_, err := a.Leave(context.Background(), leaveRequest(b, false, time.Second), func(*pb.LeaveProgress) {})
	if apierror.ReasonOf(err) != pb.ErrorReason_ERROR_REASON_RISK_NOT_ACCEPTED || !strings.Contains(err.Error(), "--accept-risk=quorum-loss") {
		t.Errorf("%v", err)
	}
}

// A stored session of another cluster is registered again. One of this cluster without a
// registration has ended and is deleted.
func TestReconcile(t *testing.T) {
	a := start(t, "a@127.0.0.1", cookie)
	own, _ := a.meta.View().Cluster()
	since := time.Now().Add(-time.Minute).UnixMilli()
	wiped, ended := message.SessionID{ClientID: "wiped"}, message.SessionID{ClientID: "ended"}
	for id, cluster := range map[message.SessionID]message.ClusterID{wiped: own + 1, ended: own} {
		a.queues.put(&message.SessionRecord{
			ID: id, Epoch: message.Epoch{Cluster: cluster, Index: 7}, Expiry: 600, OfflineSince: since,
			Subscriptions: []message.Subscription{{Filter: "t", QoS: 1}},
		}, 2)
	}
	a.reconcile()
	s, ok := a.meta.Session(wiped)
	if !ok || s.Owner != a.cfg.Self || s.IsConnected() || s.Expiry != 600 || s.OfflineSince != since || len(a.meta.Subscriptions(wiped)) != 1 {
		t.Errorf("%+v", s)
	}
	if a.queues.len(wiped) != 2 {
		t.Error("its messages are gone")
	}
	if _, there := a.queues.Info(ended); there {
		t.Error("a session that has ended is still there")
	}
}

// A session whose record cannot be read keeps its queue, and is registered again when the store has recovered.
func TestReconcileAfterReadError(t *testing.T) {
	a := start(t, "a@127.0.0.1", cookie)
	own, _ := a.meta.View().Cluster()
	id := message.SessionID{ClientID: "wiped"}
	a.queues.isUnreadable.Store(true)
	a.queues.put(&message.SessionRecord{ID: id, Epoch: message.Epoch{Cluster: own + 1, Index: 7}, Expiry: 600}, 2)
	if a.reconcile(); a.queues.len(id) != 2 {
		t.Fatal("a read error deleted the queue")
	}
	if _, err := a.Join(t.Context(), "b@127.0.0.1:1", nil); err == nil || !strings.Contains(err.Error(), "read all sessions") {
		t.Errorf("joining without the session: %v", err)
	}
	a.queues.isUnreadable.Store(false)
	await(t, "the session is registered again", func() error {
		if _, ok := a.meta.Session(id); !ok {
			return errors.New("it is not")
		}
		return nil
	})
}

// A node has a session of its former cluster that it could not read before it joined. The owner must learn of it.
func TestStoredSessionBecomesASource(t *testing.T) {
	a, b := start(t, "a@127.0.0.1", cookie), start(t, "b@127.0.0.1", cookie)
	if _, err := b.Join(t.Context(), "a@"+a.cfg.Address, func(pb.JoinPhase, string) {}); err != nil {
		t.Fatal(err)
	}
	id := message.SessionID{ClientID: "wiped"}
	if _, err := a.meta.Register(t.Context(), meta.RegisterRequest{ID: id, Durable: true, Expiry: 600}, meta.Options{}); err != nil {
		t.Fatal(err)
	}
	if err := b.meta.Sync(t.Context()); err != nil {
		t.Fatal(err)
	}
	a.receiver.FetchAll()
	b.queues.put(&message.SessionRecord{ID: id, Epoch: message.Epoch{Cluster: a.meta.Cluster() + 1, Index: 7}, Expiry: 600}, 2)
	b.reconcile()
	await(t, "the owner has fetched the messages", func() error {
		if n := a.queues.len(id); n != 2 {
			return fmt.Errorf("it has %d", n)
		}
		return nil
	})
}

// A start may call reconcile several times at once: after the announcement and for each replaced
// view.
func TestReconcileBesideItself(t *testing.T) {
	a := start(t, "a@127.0.0.1", cookie)
	own, _ := a.meta.View().Cluster()
	const n = 50
	for i := range n {
		id := message.SessionID{ClientID: fmt.Sprint("wiped", i)}
		a.queues.put(&message.SessionRecord{ID: id, Epoch: message.Epoch{Cluster: own + 1, Index: 7}, Expiry: 600}, 2)
	}
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(a.reconcile)
	}
	wg.Wait()
	for i := range n {
		if got := a.queues.len(message.SessionID{ClientID: fmt.Sprint("wiped", i)}); got != 2 {
			t.Errorf("wiped%d has %d of 2 messages", i, got)
		}
	}
}

// If the disk of a removed node returns in a fresh node, the owners of the sessions get the
// messages on it.
func TestForgottenDiskHandsItsMessagesOver(t *testing.T) {
	a, b := start(t, "a@127.0.0.1", cookie), start(t, "b@127.0.0.1", cookie)
	own, _ := a.meta.View().Cluster()
	r := durable("kept")
	a.register(t, r)
	a.queues.add(r.ID, 1)
	b.queues.put(&message.SessionRecord{ID: r.ID, Epoch: message.Epoch{Cluster: own, Index: 3}, Expiry: r.Expiry}, 5)
	b.reconcile() // as after its start: the session is of another cluster than its own
	if s, ok := b.meta.Session(r.ID); !ok || s.Owner != b.cfg.Self {
		t.Fatalf("%+v", s)
	}
	if err := b.join(t, a); err != nil {
		t.Fatal(err)
	}
	await(t, "the owner has all messages", func() error {
		if n := a.queues.len(r.ID); n != 6 {
			return fmt.Errorf("it has %d", n)
		}
		if _, there := b.queues.Info(r.ID); there {
			return errors.New("the other still has a queue")
		}
		s, _ := a.meta.Session(r.ID)
		if s == nil || s.Owner != a.cfg.Self || len(s.Sources) != 0 {
			return fmt.Errorf("%+v", s)
		}
		return nil
	})
}

// TestNewSessionWithoutQueue: a new session ends if its queue cannot be opened. Otherwise the client, which
// has got no CONNACK, would find a session at its next CONNECT.
func TestNewSessionWithoutQueue(t *testing.T) {
	n := start(t, "a@127.0.0.1", cookie)
	n.queues.replica.Fails.Store(true)
	r := durable("c")
	if _, err := n.Register(t.Context(), r); !errors.Is(err, msgstore.ErrUnavailable) {
		t.Fatalf("error %v", err)
	}
	n.queues.replica.Fails.Store(false)
	if reg := n.register(t, r); reg.Present {
		t.Error("the session is present")
	}
}
