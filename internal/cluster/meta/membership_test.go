package meta

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/faultfs"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

func TestJoinMergesAndAbortRestores(t *testing.T) {
	net := newNetwork(t)
	a, b := net.node(1).start(), net.node(2).start()
	mustRegister(t, a, durable("both"), Options{})
	own := mustRegister(t, b, durable("mine"), Options{})
	mustSubscribe(t, b, "mine", own.Epoch, Options{}, "m/#")
	mustRegister(t, b, durable("both"), Options{})
	former := b.store.Status().Cluster

	if err := b.store.beginAndPrepareJoin(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, ok := b.store.Session(sid("mine")); !ok {
		t.Error("the old view is not read during a join")
	}
	if err := b.store.AbortJoin(t.Context()); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "b leads its own cluster again", func() bool { st := b.store.Status(); return st.Quorum && st.Cluster == former && !st.Provisional })
	mustRegister(t, b, durable("later"), Options{})

	// A crash during a join restores the old cluster too.
	if err := b.store.beginAndPrepareJoin(t.Context()); err != nil {
		t.Fatal(err)
	}
	b.crash()
	b.start()
	if st := b.store.Status(); st.Cluster != former || !st.Quorum {
		t.Fatalf("after a crash in the middle of a join: %+v", st)
	}

	r := b.join(t, a)
	if len(r.Registered) != 2 {
		t.Errorf("merged %+v", r)
	}
	for _, n := range []*testNode{a, b} {
		poll.Until(t, "both have the merged session", func() bool {
			s, ok := n.store.Session(sid("mine"))
			both, ok2 := n.store.Session(sid("both"))
			return ok && s.Owner == 2 && ok2 && both.Owner == 1 && len(both.Sources) == 1 && n.rec.hasRoute("m/#", 2)
		})
	}
	poll.Until(t, "b votes", func() bool { return len(a.store.Status().Voters) == 2 })
	if err := b.store.beginAndPrepareJoin(t.Context()); !errors.Is(err, ErrOtherMembers) {
		t.Errorf("join with other members: %v", err)
	}
	mustRegister(t, b, durable("after"), Options{})
}

// TestJoinIsCommittedOrNot: a join that is cancelled at the moment of its commit has succeeded.
// Otherwise its caller would remove the node from the new cluster, and leave it without any.
func TestJoinIsCommittedOrNot(t *testing.T) {
	net := newNetwork(t)
	ctx, cancel := context.WithCancel(t.Context())
	a, b := net.node(1).start(), net.node(2).start(func(c *Config) { c.OnIncarnation = func(uint32) { cancel() } })
	if err := b.store.beginAndPrepareJoin(t.Context()); err != nil {
		t.Fatal(err)
	}
	info, err := a.store.AddMember(t.Context(), state.Member{ID: 2, Name: "n2", Address: b.address(), Level: state.Level})
	if err != nil {
		t.Fatal(err)
	}
	if err := b.store.CommitJoin(ctx, info); err != nil || ctx.Err() == nil {
		t.Errorf("cluster %v, joining %v: %v", b.store.Cluster() == a.store.Cluster(), b.store.Stage().IsCopying(), err)
	}
	poll.Until(t, "b is a member", func() bool { return !b.store.readStatus().Provisional && len(b.store.Members()) == 2 })
}

// TestDuringAMerge: clients stay connected while their node joins a cluster. Their requests, and
// the end of their connections, wait until their sessions are merged.
func TestDuringAMerge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newNetwork(t)
		a, b := net.node(1).start(), net.node(2).start()
		stays, ends := mustRegister(t, b, durable("stays"), Options{}), mustRegister(t, b, durable("ends"), Options{})
		if err := b.store.beginAndPrepareJoin(t.Context()); err != nil {
			t.Fatal(err)
		}
		info, err := a.store.AddMember(t.Context(), state.Member{ID: 2, Name: "n2", Address: b.address(), Level: state.Level})
		if err != nil {
			t.Fatal(err)
		}
		if err := b.store.CommitJoin(t.Context(), info); err != nil {
			t.Fatal(err)
		}
		answers := make(chan error, 2)
		go func() {
			_, _, err := b.store.Subscribe(t.Context(), sid("stays"), stays.Epoch, []message.Subscription{{Filter: "t"}}, Options{})
			answers <- err
		}()
		go func() {
			_, err := b.store.EndRegistration(t.Context(), EndRegistrationRequest{ID: sid("ends"), Epoch: ends.Epoch, Durable: true, Expiry: 60, At: time.Now()})
			answers <- err
		}()
		time.Sleep(time.Second) // both calls were refused, because the cluster does not have the sessions yet
		if _, err := b.store.Merge(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(<-answers, <-answers); err != nil {
			t.Error(err)
		}
		if s, ok := b.store.Session(sid("ends")); !ok || s.IsConnected() || len(b.store.Subscriptions(sid("stays"))) != 1 {
			t.Errorf("%+v, subscriptions %v", s, b.store.Subscriptions(sid("stays")))
		}
	})
}

func TestRemoveMember(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	nodes := cluster(t, 3)
	lead := leaderOf(t, nodes)
	if err := nodes[1].store.RemoveMember(t.Context(), lead.id); err != nil {
		t.Fatal(err)
	}
	select {
	case <-lead.removed:
	case <-time.After(20 * time.Second):
		t.Fatal("the removed leader was not told")
	}
	rest := nodes[1]
	if rest == lead {
		rest = nodes[2]
	}
	poll.Until(t, "two are left", func() bool { return len(rest.store.Members()) == 2 })
	mustRegister(t, rest, durable("c"), Options{})
	if err := rest.store.RemoveMember(t.Context(), 99); !errors.Is(err, state.ErrNoMember) {
		t.Errorf("removing a stranger: %v", err)
	}
}

func TestFencedNodeTakesNewIncarnation(t *testing.T) {
	nodes := cluster(t, 2)
	a, b := nodes[0], nodes[1]
	if _, err := b.store.Register(t.Context(), RegisterRequest{ID: sid("clean"), CleanStart: true}, Options{}); err != nil {
		t.Fatal(err)
	}
	inc := b.store.Incarnation()
	if _, err := a.store.NodeDown(t.Context(), 2, inc); err != nil {
		t.Fatal(err)
	}
	if _, ok := a.store.Session(sid("clean")); ok {
		t.Error("a clean session of a dead node is still there")
	}
	poll.Until(t, "b is up", func() bool { m, _ := a.store.Member(2); return m.Up && m.Incarnation > inc })
	mustRegister(t, b, durable("c"), Options{})
}

// TestUnfinishedJoinIsTakenBack: a node that dies during its join does not stay a member. A node
// that is only slow, or that is away after its join, does.
func TestUnfinishedJoinIsTakenBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newNetwork(t)
		a, b, slow := net.node(1).start(), net.node(2).start(), net.node(3).start()
		begin := func(n *testNode) JoinInfo {
			if err := n.store.beginAndPrepareJoin(t.Context()); err != nil {
				t.Fatal(err)
			}
			info, err := a.store.AddMember(t.Context(), state.Member{ID: n.id, Name: fmt.Sprint("n", n.id), Address: n.address(), Level: state.Level})
			if err != nil {
				t.Fatal(err)
			}
			return info
		}
		members := func() (out []message.NodeID) {
			for _, sv := range a.store.raftNode.servers() {
				id, _ := message.ParseNodeID(string(sv.ID))
				if _, ok := a.store.Member(id); ok {
					out = append(out, id)
				}
			}
			slices.Sort(out)
			return out
		}
		info := begin(slow)
		begin(b)
		b.crash()
		if got := members(); len(got) != 3 {
			t.Fatalf("members %v in the middle of two joins", got)
		}
		time.Sleep(2 * a.store.cfg.JoinTimeout)
		if diff := cmp.Diff([]message.NodeID{1, 3}, members()); diff != "" {
			t.Errorf("after a join was given up: %s", diff)
		}
		if n := len(a.store.raftNode.servers()); n != 2 {
			t.Errorf("%d servers in raft", n)
		}
		if err := slow.store.CommitJoin(t.Context(), info); err != nil {
			t.Fatal(err)
		}
		index, err := slow.store.NodeUp(t.Context(), 3, 0)
		if err != nil {
			t.Fatal(err)
		}
		if err := a.store.indexes.applied.wait(t.Context(), nil, index); err != nil { // the leader may be the last to apply it
			t.Fatal(err)
		}
		if m, _ := a.store.Member(3); m.Joining {
			t.Error("a member that has proposed is still joining")
		}
		b.start()
		if st := b.store.Status(); !st.Quorum || len(b.store.Members()) != 1 {
			t.Errorf("the node that died is not alone again: %+v", st)
		}
		b.join(t, a)
		b.crash()
		time.Sleep(2 * a.store.cfg.JoinTimeout)
		if got := members(); len(got) != 3 {
			t.Errorf("members %v while one that has joined is away", got)
		}
	})
}

// TestJoinNeedsTheLeader: a node that cannot reach the leader must not commit its join, even if the
// leader reaches it. It would be left without a cluster.
func TestJoinNeedsTheLeader(t *testing.T) {
	net := newNetwork(t)
	a := net.node(1).start()
	deaf := errors.New("no way")
	b := net.node(2).start(func(c *Config) {
		c.Dial = func(context.Context, message.NodeID) (grpc.ClientConnInterface, error) { return nil, deaf }
	})
	if err := b.store.beginAndPrepareJoin(t.Context()); err != nil {
		t.Fatal(err)
	}
	conn, err := b.dial(t.Context(), a.id)
	if err != nil {
		t.Fatal(err)
	}
	info, err := requestAdd(t.Context(), conn, state.Member{ID: b.id, Name: "n2", Address: b.address(), Level: state.Level})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if err := b.store.CommitJoin(ctx, info); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("the join ended with %v", err)
	}
	a.stop() // the cluster port refuses its heartbeats once b belongs to its former cluster; this transport does not
	if err := b.store.AbortJoin(t.Context()); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "the node to lead itself again", func() bool { return b.store.Status().Quorum })
	mustRegister(t, b, durable("c"), Options{})
}

// TestNameTakenMeanwhile: a node is started with a new name that another member got while the node
// was away. The node ends, because it could not check the name before.
func TestNameTakenMeanwhile(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	nodes := cluster(t, 3)
	away, other := nodes[1], nodes[2]
	away.stop()
	other.stop()
	other.start(func(c *Config) { c.Name = "new" })
	poll.Until(t, "the name is known", func() bool { m, ok := nodes[0].store.Member(other.id); return ok && m.Name == "new" })
	away.start(func(c *Config) { c.Name = "new" })
	select {
	case err := <-away.fatal:
		if !errors.Is(err, ErrNameTaken) {
			t.Error(err)
		}
	case <-time.After(20 * time.Second):
		t.Error("two members have one name")
	}
	if m, _ := nodes[0].store.Member(away.id); m.Name != "n2" {
		t.Errorf("the node is called %s", m.Name)
	}
}

// failedRename is the disk of the operating system, which refuses to rename the metadata once.
type failedRename struct {
	Disk
	fails *atomic.Bool
}

// FS implements Disk.
func (d failedRename) FS() vfs.FS {
	return faultfs.Wrap(d.Disk.FS(), func(op errorfs.Op) error {
		if op.Kind == errorfs.OpRename && filepath.Base(op.Path) == raftDir && d.fails.Swap(false) {
			return syscall.EIO
		}
		return nil
	})
}

// TestFailedPrepareJoin: a node whose disk fails at the beginning of a join goes on alone.
func TestFailedPrepareJoin(t *testing.T) {
	var fails atomic.Bool
	n := newNetwork(t).node(1).start(func(c *Config) { c.Disk = failedRename{SystemDisk(), &fails} })
	mustRegister(t, n, durable("before"), Options{})
	fails.Store(true)
	if err := n.store.beginAndPrepareJoin(t.Context()); !errors.Is(err, syscall.EIO) {
		t.Fatal(err)
	}
	mustRegister(t, n, durable("after"), Options{})
	if _, ok := n.store.Session(sid("before")); !ok || n.store.Stage().IsCopying() {
		t.Errorf("session %v, status %+v", ok, n.store.Status())
	}
}

// TestPromotionDoesNotUndoRemoval lets a member become due for promotion while its removal waits for an earlier change to commit.
func TestPromotionDoesNotUndoRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := cluster(t, 3, func(c *Config) { c.LeaderTimeout = 2 * time.Second })
		lead := leaderOf(t, nodes)
		removed := nodes[slices.IndexFunc(nodes, func(n *testNode) bool { return n != lead })]
		time.Sleep(time.Second)

		lead.trans.DisconnectAll() // stops the log, but not the reports of the members
		lead.store.raftNode.raft.DemoteVoter(removed.store.raftNode.id, 0, 0)
		result := make(chan error, 1)
		go func() { result <- lead.store.RemoveMember(t.Context(), removed.id) }()
		time.Sleep(2 * updateEvery)
		lead.net.connect(lead)
		if err := <-result; err != nil {
			t.Fatal(err)
		}

		time.Sleep(time.Second)
		if sv, ok := lead.store.raftNode.server(removed.id); ok {
			t.Errorf("the removed member is in the configuration of Raft again, as a %v", sv.Suffrage)
		}
	})
}
