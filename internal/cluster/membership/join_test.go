package membership_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
	"github.com/mqadmin/mqadmin/internal/test/nodetest"
)

func TestJoinMakesOneCluster(t *testing.T) {
	a := nodetest.Start(t, "a@127.0.0.1", nodetest.Cookie)
	b := nodetest.Start(t, "b@127.0.0.1", nodetest.Cookie)
	c := nodetest.Start(t, "c@127.0.0.1", nodetest.Cookie)
	before := b.Connect(t, nodetest.Durable("from-b"))
	b.End(before, nodetest.Durable("from-b"))
	var steps []pb.JoinPhase
	if _, err := b.Membership.Joiner.Join(context.Background(), a.Discovery(), func(step pb.JoinPhase, _ string) { steps = append(steps, step) }); err != nil {
		t.Fatal(err)
	}
	if len(steps) < 4 || steps[0] != pb.JoinPhase_JOIN_PHASE_CONNECT || steps[len(steps)-1] != pb.JoinPhase_JOIN_PHASE_MERGE {
		t.Errorf("progress %v", steps)
	}
	if err := c.JoinTo(t, b); err != nil { // any member can be the discovery node
		t.Fatal(err)
	}
	for _, n := range []*nodetest.Node{a, b, c} {
		poll.UntilNil(t, "three members", nodetest.HasSize(n, 3))
		if s, ok := n.Meta.Session(message.SessionID{ClientID: "from-b"}); !ok || s.Owner != b.ID {
			t.Errorf("%s: the session that b had before is %+v", n.Name, s)
		}
	}
}

func TestJoinIsRefused(t *testing.T) {
	a, b := nodetest.StartTwo(t)
	lone := nodetest.Start(t, "lone@127.0.0.1", nodetest.Cookie)
	sameName := nodetest.Start(t, "a@127.0.0.1", nodetest.Cookie)
	stranger := nodetest.Start(t, "s@127.0.0.1", "quite another cookie")
	for _, c := range []struct {
		what string
		n    *nodetest.Node
		to   string
		want pb.ErrorReason
		text string
	}{
		{"nobody there", lone, "x@" + nodetest.Unreachable, pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE, nodetest.Unreachable},
		{"no node name", lone, "127.0.0.1", pb.ErrorReason_ERROR_REASON_BAD_NODE_NAME, "name@host"},
		{"itself by name", lone, "lone@127.0.0.1", pb.ErrorReason_ERROR_REASON_SELF_JOIN, "itself"},
		{"itself by address", lone, "x@" + lone.Address, pb.ErrorReason_ERROR_REASON_SELF_JOIN, "itself"},
		{"twice", b, a.Discovery(), pb.ErrorReason_ERROR_REASON_ALREADY_MEMBER, "already"},
		{"has other members", a, lone.Discovery(), pb.ErrorReason_ERROR_REASON_HAS_MEMBERS, "b@127.0.0.1"},
		{"name is taken", sameName, b.Discovery(), pb.ErrorReason_ERROR_REASON_NAME_TAKEN, "a@127.0.0.1"},
		{"wrong cookie", stranger, a.Discovery(), pb.ErrorReason_ERROR_REASON_UNSPECIFIED, "distributed_cookie"},
	} {
		cluster, _ := c.n.Meta.View().Cluster()
		members := len(c.n.Meta.Members())
		_, err := c.n.Membership.Joiner.Join(context.Background(), c.to, func(pb.JoinPhase, string) {})
		if apierror.ReasonOf(err) != c.want || !strings.Contains(err.Error(), c.text) {
			t.Errorf("%s: %v", c.what, err)
		}
		if now, _ := c.n.Meta.View().Cluster(); now != cluster || len(c.n.Meta.Members()) != members {
			t.Errorf("%s: the node was changed", c.what)
		}
		if _, err := c.n.Meta.SetRoutes(context.Background(), "", []string{"f"}, meta.Options{}); err != nil {
			t.Errorf("%s: the node cannot write any more: %v", c.what, err)
		}
	}
	for _, n := range []*nodetest.Node{a, b} {
		poll.UntilNil(t, "two members", nodetest.HasSize(n, 2))
	}
}

// A node with the cookie may search for a cluster and join it. Changes for other nodes require
// membership, and no node may act under the id of another.
func TestStrangerWithTheCookieChangesNothing(t *testing.T) {
	a, b := nodetest.StartTwo(t)
	stranger := nodetest.Start(t, "s@127.0.0.1", nodetest.Cookie)
	ctx := t.Context()
	conn, _, err := stranger.Port.DialAddress(ctx, a.Address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	calls, metadata := clusterpb.NewClusterServiceClient(conn), metapb.NewMetaClient(conn)
	transfers := clusterpb.NewTransferServiceClient(conn)
	id := &clusterpb.SessionID{ClientId: "c"}
	for what, call := range map[string]func() error{
		"remove": func() error {
			_, err := metadata.Control(ctx, &metapb.ControlRequest{Action: &metapb.ControlRequest_Remove{Remove: uint64(b.ID)}})
			return err
		},
		"add": func() error {
			member := &metapb.Member{Id: 99, Name: "x@127.0.0.1", Address: nodetest.Unreachable}
			_, err := metadata.Control(ctx, &metapb.ControlRequest{Action: &metapb.ControlRequest_Add{Add: member}})
			return err
		},
		"probe of another": func() error {
			hello := &metapb.Hello{Node: uint64(b.ID), Address: nodetest.Unreachable}
			_, err := metadata.Control(ctx, &metapb.ControlRequest{Action: &metapb.ControlRequest_Probe{Probe: hello}})
			return err
		},
		"forward as another": func() error {
			st, err := metadata.Forward(ctx)
			if err == nil {
				err = st.Send(&metapb.FromMember{Hello: &metapb.Hello{Node: uint64(b.ID)}})
			}
			if err == nil {
				_, err = st.Recv()
			}
			return err
		},
		"admit another": func() error {
			_, err := calls.Admit(ctx, &clusterpb.AdmitRequest{Member: &clusterpb.Member{Id: 99, Name: "x@127.0.0.1", Address: nodetest.Unreachable}})
			return err
		},
		"remove another": func() error {
			_, err := calls.Withdraw(ctx, &clusterpb.WithdrawRequest{Node: uint64(b.ID)})
			return err
		},
		"import":     func() error { _, err := calls.Import(ctx, &clusterpb.ImportRequest{}); return err },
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
	for _, n := range []*nodetest.Node{a, b} {
		poll.UntilNil(t, "two members", nodetest.HasSize(n, 2))
	}
	if m, _ := a.Meta.Member(b.ID); m.Address != b.Address {
		t.Errorf("b's address is %s now", m.Address)
	}
}

// A join that fails after the admission is undone on both sides.
func TestJoinThatIsCancelledChangesNothing(t *testing.T) {
	a, b := nodetest.Start(t, "a@127.0.0.1", nodetest.Cookie), nodetest.Start(t, "b@127.0.0.1", nodetest.Cookie)
	own, _ := b.Meta.View().Cluster()
	ctx, cancel := context.WithCancel(context.Background())
	_, err := b.Membership.Joiner.Join(ctx, a.Discovery(), func(step pb.JoinPhase, _ string) {
		if step == pb.JoinPhase_JOIN_PHASE_CATCH_UP {
			cancel()
		}
	})
	if err == nil {
		t.Skip("the node had caught up before the cancellation was seen")
	}
	poll.UntilNil(t, "the admission is taken back", nodetest.HasSize(a, 1))
	poll.UntilNil(t, "the node is as before", nodetest.HasSize(b, 1))
	if now, _ := b.Meta.View().Cluster(); now != own {
		t.Errorf("cluster %v, was %v", now, own)
	}
	if err := b.JoinTo(t, a); err != nil {
		t.Errorf("a second join: %v", err)
	}
}

// If one node cannot reach another at its announced address, the join names that node and the
// remedy, and changes nothing.
func TestJoinChecksBothDirections(t *testing.T) {
	plain := func(listens string) string { return listens }
	third := nodetest.Start(t, "x@127.0.0.1", nodetest.Cookie)
	for what, announced := range map[string]func(string) string{
		"closed port":    func(string) string { return nodetest.Unreachable },
		"another's port": func(string) string { return third.Address },
	} {
		for _, joins := range []bool{true, false} {
			to, from := announced, plain
			if joins {
				to, from = plain, announced
			}
			a, b := nodetest.StartAt(t, "a@127.0.0.1", nodetest.Cookie, to), nodetest.StartAt(t, "b@127.0.0.1", nodetest.Cookie, from)
			bad := a
			if joins {
				bad = b
			}
			err := b.JoinTo(t, a)
			mentions := func(text string) bool { return strings.Contains(err.Error(), text) }
			isUnreachable := apierror.ReasonOf(err) == pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE
			if !isUnreachable || !mentions(bad.Address) || !mentions("cluster.announced_address") || !mentions(bad.Name) {
				t.Errorf("%s, joins %v: %v", what, joins, err)
			}
			for _, n := range []*nodetest.Node{a, b} {
				if len(n.Meta.Members()) != 1 {
					t.Errorf("%s, joins %v: %s has other members", what, joins, n.Name)
				}
				if _, err := n.Meta.SetRoutes(context.Background(), "", []string{"f"}, meta.Options{}); err != nil {
					t.Errorf("%s, joins %v: %s cannot write any more: %v", what, joins, n.Name, err)
				}
				n.Stop()
			}
		}
	}
}

// A join whose merge fails leaves the node a member. It finishes the merge by itself, without a restart.
func TestInterruptedMergeIsFinished(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	a, b := nodetest.Start(t, "a@127.0.0.1", nodetest.Cookie), nodetest.Start(t, "b@127.0.0.1", nodetest.Cookie)
	r := nodetest.Durable("early")
	b.Connect(t, r)
	_, err := b.Membership.Joiner.Join(t.Context(), a.Discovery(), func(step pb.JoinPhase, _ string) {
		if step == pb.JoinPhase_JOIN_PHASE_MERGE {
			b.Membership.SetJoinTimeout(0)
		}
	})
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("the join ended with %v", err)
	}
	poll.UntilNil(t, "the session is merged", func() error {
		if _, ok := a.Meta.Session(r.ID); !ok || b.Meta.Status().Merging {
			return errors.New("it is not")
		}
		return nil
	})
}
