package membership_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
	"github.com/mqadmin/mqadmin/internal/test/nodetest"
)

func TestNodeThatHasLeftBlamesNoOtherNode(t *testing.T) {
	a, b, _ := nodetest.StartThree(t)
	leave := func(n *nodetest.Node) error {
		_, err := a.Membership.Leaver.Leave(t.Context(), nodetest.LeaveRequest(n, true, time.Minute), func(*pb.LeaveProgress) {})
		return err
	}
	if err := leave(a); err != nil {
		t.Fatal(err)
	}
	a.Port.SetIsolated(true) // a broker closes its port next
	if err := leave(b); err == nil || !strings.Contains(err.Error(), a.Name+" is leaving the cluster itself") {
		t.Errorf("got %v", err)
	}
}

func TestLeaveMovesQueuesAndRemovesTheNode(t *testing.T) {
	a, b, c := nodetest.StartThree(t)
	for i := range 6 {
		r := nodetest.Durable(fmt.Sprint("s", i))
		reg := c.Connect(t, r)
		c.Queues.Add(r.ID, 10)
		c.End(reg, r)
	}
	outcome, err := a.Membership.Leaver.Leave(context.Background(), nodetest.LeaveRequest(c, false, 5*time.Second), func(*pb.LeaveProgress) {})
	if outcome != pb.LeaveOutcome_LEAVE_OUTCOME_CORDONED || err != nil || len(a.Meta.Members()) != 3 {
		t.Fatalf("without -k: %v %v", outcome, err)
	}
	var last *pb.LeaveProgress
	outcome, err = a.Membership.Leaver.Leave(context.Background(), nodetest.LeaveRequest(c, true, 5*time.Second), func(p *pb.LeaveProgress) {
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
	<-c.Left
	for _, n := range []*nodetest.Node{a, b} {
		poll.UntilNil(t, "two members", nodetest.HasSize(n, 2))
		moved := 0
		for i := range 6 {
			moved += n.Queues.Len(message.SessionID{ClientID: fmt.Sprint("s", i)})
		}
		if moved != 30 {
			t.Errorf("%s took %d messages of 60", n.Name, moved)
		}
	}
}

// A leave ends when its node is stopped.
func TestStoppedDuringALeave(t *testing.T) {
	a := nodetest.Start(t, "a@127.0.0.1", nodetest.Cookie)
	a.Stop()
	if err := a.Membership.AwaitEmpty(t.Context(), time.Hour); apierror.ReasonOf(err) != pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE {
		t.Error(err)
	}
}

// A node serves again after a failed or cancelled leave, unless it was out of service before.
func TestLeaveTakenBack(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	a, b := nodetest.StartTwo(t)
	leave := func(kill, cancel bool, want pb.LeaveOutcome, fails pb.ErrorReason, cordoned bool) {
		t.Helper()
		r := nodetest.LeaveRequest(b, kill, 100*time.Millisecond)
		r.Cancel = cancel
		got, err := a.Membership.Leaver.Leave(t.Context(), r, func(*pb.LeaveProgress) {})
		if apierror.ReasonOf(err) != fails || err == nil && got != want || b.Membership.Status.IsCordoned() != cordoned {
			t.Errorf("%v: %v, %v; cordoned %v", r, got, err, b.Membership.Status.IsCordoned())
		}
	}
	b.Sessions.Lingering.Store(1)
	leave(true, false, 0, pb.ErrorReason_ERROR_REASON_SESSIONS_ONLINE, false)
	leave(false, false, pb.LeaveOutcome_LEAVE_OUTCOME_CORDONED, 0, true)
	leave(true, false, 0, pb.ErrorReason_ERROR_REASON_SESSIONS_ONLINE, true)
	leave(false, true, pb.LeaveOutcome_LEAVE_OUTCOME_RETURNED, 0, false)
	leave(false, true, pb.LeaveOutcome_LEAVE_OUTCOME_RETURNED, 0, false)
}

func TestLeaveOfUnknownNodeIsRefused(t *testing.T) {
	a := nodetest.Start(t, "a@127.0.0.1", nodetest.Cookie)
	_, err := a.Membership.Leaver.Leave(t.Context(), &pb.LeaveClusterRequest{Node: "x@127.0.0.1"}, func(*pb.LeaveProgress) {})
	if apierror.ReasonOf(err) != pb.ErrorReason_ERROR_REASON_NODE_UNKNOWN {
		t.Error(err)
	}
}

// The only member stops instead of leaving, because its metadata is the only copy of the retained messages.
func TestLeaveOfOnlyMemberStopsIt(t *testing.T) {
	a := nodetest.Start(t, "a@127.0.0.1", nodetest.Cookie)
	_, err := a.Membership.Leaver.Leave(t.Context(), nodetest.LeaveRequest(a, true, time.Second), func(*pb.LeaveProgress) {})
	if err != nil || !a.IsStopped.Load() {
		t.Errorf("stopped: %v, error: %v", a.IsStopped.Load(), err)
	}
	select {
	case <-a.Left:
		t.Error("the metadata would be set aside")
	default:
	}
}

func TestDeadNodeIsDeclaredDownAndCanBeForgotten(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	a, b, c := nodetest.StartThree(t)
	clean, kept := session.RegisterRequest{ID: message.SessionID{ClientID: "clean"}, CleanStart: true}, nodetest.Durable("kept")
	c.Connect(t, clean)
	c.Connect(t, kept)
	c.Stop()
	poll.UntilNil(t, "the dead node's clean session is gone", func() error {
		if _, ok := a.Meta.Session(clean.ID); ok {
			return errors.New("it is still registered")
		}
		if s, ok := a.Meta.Session(kept.ID); !ok || s.IsConnected() {
			return errors.New("the durable one is not offline")
		}
		return nil
	})
	outcome, err := b.Membership.Leaver.Leave(context.Background(), nodetest.LeaveRequest(c, false, time.Second), func(*pb.LeaveProgress) {})
	if outcome != pb.LeaveOutcome_LEAVE_OUTCOME_FORGOTTEN || err != nil {
		t.Fatalf("%v %v", outcome, err)
	}
	s, ok := a.Meta.Session(kept.ID)
	if !ok || s.Owner != a.ID && s.Owner != b.ID || len(s.Sources) != 1 {
		t.Errorf("the dead node's durable session is %+v", s)
	}
	poll.UntilNil(t, "two members", nodetest.HasSize(a, 2))
}

// A failed leader can be removed at once: the call waits for the next leader.
func TestForgetLeader(t *testing.T) {
	a, b, c := nodetest.StartThree(t)
	poll.UntilNil(t, "all vote", func() error {
		if n := len(b.Meta.Status().Voters); n != 3 {
			return fmt.Errorf("%d do", n)
		}
		return nil
	})
	a.Stop()
	poll.UntilNil(t, "the leader is gone", func() error { // another may be there already, or not
		if b.Port.IsUp(a.ID) {
			return errors.New("it is there")
		}
		return nil
	})
	outcome, err := b.Membership.Leaver.Leave(context.Background(), nodetest.LeaveRequest(a, false, time.Minute), func(*pb.LeaveProgress) {})
	if outcome != pb.LeaveOutcome_LEAVE_OUTCOME_FORGOTTEN || err != nil {
		t.Fatalf("%v %v", outcome, err)
	}
	poll.UntilNil(t, "two members", nodetest.HasSize(c, 2))
}

// The sessions of a removed member are taken over even if the node that removed it fails first.
func TestUnownedSessionsAreTakenOver(t *testing.T) {
	a, b, c := nodetest.StartThree(t)
	r := nodetest.Durable("left")
	b.Connect(t, r)
	gone := b.ID
	b.Stop()
	poll.UntilNil(t, "it is removed", func() error { return a.Meta.RemoveMember(t.Context(), gone) })
	poll.UntilNil(t, "the leader takes the session", func() error {
		a.Membership.Remover.ReassignUnowned()
		c.Membership.Remover.ReassignUnowned()
		if s, ok := a.Meta.Session(r.ID); !ok || s.Owner == gone {
			return fmt.Errorf("%+v", s)
		}
		return nil
	})
}

func TestTwoNodesCannotForgetEachOther(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	a, b := nodetest.StartTwo(t)
	b.Stop()
	poll.UntilNil(t, "the quorum is lost", func() error {
		if a.Meta.Status().Quorum {
			return errors.New("it is there")
		}
		return nil
	})
	_, err := a.Membership.Leaver.Leave(context.Background(), nodetest.LeaveRequest(b, false, time.Second), func(*pb.LeaveProgress) {})
	if apierror.ReasonOf(err) != pb.ErrorReason_ERROR_REASON_RISK_NOT_ACCEPTED || !strings.Contains(err.Error(), "--accept-risk=quorum-loss") {
		t.Errorf("%v", err)
	}
}

// A broken connection is no lack of quorum.
func TestBrokenConnection(t *testing.T) {
	a, b := nodetest.StartTwo(t)
	calls := local.New(local.Config{Port: a.Port}).ClientOf(b.ID)
	b.Stop()
	_, err := calls.Resume(t.Context(), &clusterpb.ResumeRequest{})
	if got := local.FromStatus(b.Name, err); status.Code(err) != codes.Unavailable || apierror.ReasonOf(got) != pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE {
		t.Errorf("%v is reported as %v", err, got)
	}
}

// The refusal of a node that was given up has a reason.
func TestGivenUpNodeStaysOutOfService(t *testing.T) {
	a := nodetest.Start(t, "a@127.0.0.1", nodetest.Cookie)
	if err := a.Meta.GiveUp(); err != nil {
		t.Fatal(err)
	}
	r := nodetest.LeaveRequest(a, false, 1)
	r.Cancel = true
	if _, err := a.Membership.Leaver.Leave(t.Context(), r, func(*pb.LeaveProgress) {}); apierror.ReasonOf(err) != pb.ErrorReason_ERROR_REASON_DIVERGED {
		t.Error(err)
	}
}

// Nodes report a leave to each other as a LeaveResponse, which is read as a LeaveProgress of the API.
func TestLeaveResponseIsLeaveProgress(t *testing.T) {
	node, api := (&clusterpb.LeaveResponse{}).ProtoReflect().Descriptor().Fields(), (&pb.LeaveProgress{}).ProtoReflect().Descriptor().Fields()
	if node.Len() != api.Len() {
		t.Errorf("%d and %d fields", node.Len(), api.Len())
	}
	for i := range node.Len() {
		f, g := node.Get(i), api.ByNumber(node.Get(i).Number())
		if g == nil || f.Name() != g.Name() || f.Kind() != g.Kind() {
			t.Errorf("%v is %v", f, g)
			continue
		}
		if f.Kind() == protoreflect.EnumKind {
			for j := range f.Enum().Values().Len() {
				v := f.Enum().Values().Get(j)
				if w := g.Enum().Values().ByNumber(v.Number()); w == nil || w.Name() != v.Name() {
					t.Errorf("%v is %v", v, w)
				}
			}
		}
	}
}
