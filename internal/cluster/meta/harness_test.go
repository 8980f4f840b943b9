package meta

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m)
}

// recorder is an Observer that derives the routes from events.
type recorder struct {
	mu     sync.Mutex
	resets int
	events []state.Event
	most   int // highest number of events in one call
	quorum []bool
	routes map[string]bool // of clean sessions
	owners map[message.SessionID]message.NodeID
	subs   map[durableSub]bool
}

type durableSub struct {
	session message.SessionID
	filter  string
}

func routeName(mp, f string, n message.NodeID) string { return fmt.Sprint(mp, "|", f, "|", n) }

func (r *recorder) Apply(_ uint64, events []state.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.events, r.most = append(r.events, events...), max(r.most, len(events))
	for _, e := range events {
		switch e := e.(type) {
		case state.RouteChanged:
			r.routes[routeName(e.Mountpoint, e.Filter, e.Node)] = e.Present
		case state.SessionChanged:
			if e.New != nil {
				r.owners[e.New.ID] = e.New.Owner
			}
		case state.SubscriptionsChanged:
			for _, filter := range e.Removed {
				delete(r.subs, durableSub{e.Session, filter})
			}
			r.addSubs(e.Session, e.Added)
		}
	}
}

func (r *recorder) addSubs(id message.SessionID, subs []message.Subscription) {
	for _, s := range subs {
		r.subs[durableSub{id, s.Filter}] = true
	}
}

func (r *recorder) Reset(_ uint64, v *state.View) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.resets++
	r.forget()
	for c := range v.CleanRoutes {
		r.routes[routeName(c.Mountpoint, c.Filter, c.Node)] = true
	}
	v.Sessions(message.SessionID{}, func(s *state.Session) bool {
		r.owners[s.ID] = s.Owner
		r.addSubs(s.ID, v.Subscriptions(s.ID))
		return true
	})
}

func (r *recorder) forget() {
	r.routes, r.owners, r.subs = map[string]bool{}, map[message.SessionID]message.NodeID{}, map[durableSub]bool{}
}

func (r *recorder) Quorum(ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.quorum = append(r.quorum, ok)
}

func (r *recorder) hasRoute(f string, n message.NodeID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for s := range r.subs {
		if s.filter == f && r.owners[s.session] == n {
			return true
		}
	}
	return r.routes[routeName("", f, n)]
}

// network joins the nodes of a test in memory.
type network struct {
	t     testing.TB
	mu    sync.Mutex
	nodes map[message.NodeID]*testNode
}

type testNode struct {
	net         *network
	id          message.NodeID
	dir         string
	incarnation uint32
	trans       *raft.InmemTransport
	store       *Store
	rec         *recorder
	server      *grpc.Server
	lis         *bufconn.Listener
	conns       []*grpc.ClientConn
	removed     chan struct{}
	moved       string // address after a restart, if it is another
	fatal       chan error
}

func newNetwork(t testing.TB) *network {
	return &network{t: t, nodes: map[message.NodeID]*testNode{}}
}

func (n *network) node(id message.NodeID) *testNode {
	tn := &testNode{net: n, id: id, dir: filepath.Join(n.t.TempDir(), id.String())}
	n.t.Cleanup(func() {
		if tn.store != nil {
			tn.stop()
		}
	})
	return tn
}

func (tn *testNode) address() string {
	if tn.moved != "" {
		return tn.moved
	}
	return fmt.Sprintf("node-%d:1", tn.id)
}

// start opens the store of the node, each time with a higher incarnation.
func (tn *testNode) start(tune ...func(*Config)) *testNode {
	tn.net.t.Helper()
	tn.incarnation += 10
	tn.rec = &recorder{}
	tn.rec.forget()
	tn.removed, tn.fatal = make(chan struct{}, 1), make(chan error, 1)
	_, tn.trans = raft.NewInmemTransportWithTimeout(raft.ServerAddress(tn.address()), 500*time.Millisecond)
	cfg := Config{
		Dir: tn.dir, NodeID: tn.id, Name: fmt.Sprintf("n%d", tn.id), Address: tn.address(), Version: "test",
		Incarnation: tn.incarnation, Transport: tn.trans, Observer: tn.rec,
		Dial: tn.dial, OnIncarnation: func(uint32) {}, OnRemoved: func() { tn.removed <- struct{}{} }, OnFatal: func(err error) { tn.fatal <- err },
		NetsplitGrace: 10 * time.Second,
	}
	if os.Getenv("META_LOG") != "" {
		cfg.Logger = slog.New(slog.NewTextHandler(os.Stderr, nil)).With("n", uint64(tn.id))
	}
	for _, f := range tune {
		f(&cfg)
	}
	tn.net.connect(tn)
	s, err := Open(cfg)
	if err != nil {
		tn.net.t.Fatalf("opening node %d: %v", tn.id, err)
	}
	tn.store = s
	tn.server, tn.lis = grpc.NewServer(), bufconn.Listen(1<<20)
	s.RegisterGRPC(tn.server)
	go func(l *bufconn.Listener) { _ = tn.server.Serve(l) }(tn.lis)
	tn.net.mu.Lock()
	tn.net.nodes[tn.id] = tn
	tn.net.mu.Unlock()
	return tn
}

func (n *network) connect(tn *testNode) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, o := range n.nodes {
		if o.id != tn.id {
			o.trans.Connect(raft.ServerAddress(tn.address()), tn.trans)
			tn.trans.Connect(raft.ServerAddress(o.address()), o.trans)
		}
	}
}

func (n *network) disconnect(tn *testNode) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.nodes, tn.id)
	for _, o := range n.nodes {
		o.trans.Disconnect(raft.ServerAddress(tn.address()))
	}
	tn.trans.DisconnectAll()
}

// rejoin undoes disconnect.
func (n *network) rejoin(tn *testNode) {
	n.connect(tn)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.nodes[tn.id] = tn
}

func (tn *testNode) dial(_ context.Context, id message.NodeID) (grpc.ClientConnInterface, error) {
	tn.net.mu.Lock()
	defer tn.net.mu.Unlock()
	o := tn.net.nodes[id]
	if o == nil {
		return nil, fmt.Errorf("node %d is not there", id)
	}
	lis := o.lis
	c, err := grpc.NewClient("passthrough:///mem", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return lis.Dial() }))
	if err == nil {
		tn.conns = append(tn.conns, c)
	}
	return c, err
}

// crash ends the node as kill -9 would, without a transfer of the leadership.
func (tn *testNode) crash() {
	tn.net.disconnect(tn)
	tn.store.cancel()
	tn.server.Stop()
	tn.store.wg.Wait()
	tn.store.proposer.failAll(ErrClosed)
	if err := tn.store.closeDisk(); err != nil {
		tn.net.t.Errorf("closing node %d: %v", tn.id, err)
	}
	tn.end()
}

// stop closes the store of the node.
func (tn *testNode) stop() {
	if err := tn.store.Close(); err != nil {
		tn.net.t.Errorf("closing node %d: %v", tn.id, err)
	}
	tn.net.disconnect(tn)
	tn.end()
}

func (tn *testNode) end() {
	tn.server.Stop()
	tn.net.mu.Lock()
	conns := tn.conns
	tn.conns = nil
	tn.net.mu.Unlock()
	for _, c := range conns {
		_ = c.Close()
	}
	_ = tn.lis.Close()
	tn.store = nil
}

// join joins the node to the cluster of another, in the same steps as the cluster package.
func (tn *testNode) join(t testing.TB, via *testNode) MergeResult {
	t.Helper()
	ctx := t.Context()
	if err := tn.store.beginAndPrepareJoin(ctx); err != nil {
		t.Fatal("prepare:", err)
	}
	conn, err := tn.dial(ctx, via.id)
	if err != nil {
		t.Fatal(err)
	}
	info, err := requestAdd(ctx, conn, state.Member{ID: tn.id, Name: fmt.Sprintf("n%d", tn.id), Address: tn.address(), Level: tn.store.cfg.MaxLevel})
	if err != nil {
		t.Fatal("add:", err)
	}
	if err := tn.store.CommitJoin(ctx, info); err != nil {
		t.Fatal("commit:", err)
	}
	if _, err := tn.store.NodeUp(ctx, tn.id, 0); err != nil {
		t.Fatal("announce:", err)
	}
	defer tn.store.EndJoin()
	r, err := tn.store.Merge(ctx)
	if err != nil {
		t.Fatal("merge:", err)
	}
	return r
}

func cluster(t testing.TB, n int, tune ...func(*Config)) []*testNode {
	t.Helper()
	net := newNetwork(t)
	var out []*testNode
	for i := range n {
		tn := net.node(message.NodeID(i + 1)).start(tune...)
		out = append(out, tn)
		if i > 0 {
			tn.join(t, out[0])
		}
	}
	for _, tn := range out { // the configuration of the leader may not be committed yet
		poll.Until(t, "all vote", func() bool {
			r := tn.store.raftNode.raft
			return len(tn.store.Status().Voters) == min(n, MaxVoters) && r.CommitIndex() == r.LastIndex()
		})
	}
	return out
}

func leaderOf(t *testing.T, nodes []*testNode) (lead *testNode) {
	t.Helper()
	poll.Until(t, "somebody leads", func() bool {
		for _, n := range nodes {
			if n.store != nil && n.store.leading.Load() != nil {
				lead = n
			}
		}
		return lead != nil
	})
	return lead
}

func sid(c string) message.SessionID { return message.SessionID{ClientID: c} }

func durable(c string) RegisterRequest {
	return RegisterRequest{ID: sid(c), Durable: true, Expiry: 3600}
}

// requestAdd calls AddMember on the node behind conn, for a node that is about to join.
func requestAdd(ctx context.Context, conn grpc.ClientConnInterface, m state.Member) (JoinInfo, error) {
	r, err := metapb.NewMetaClient(conn).Control(ctx, &metapb.ControlRequest{Action: &metapb.ControlRequest_Add{Add: state.MemberToPB(&m)}})
	if err != nil {
		return JoinInfo{}, fmt.Errorf("adding this node to the cluster: %w", decodeError(err))
	}
	return joinInfo(r), nil
}

func (s *Store) beginAndPrepareJoin(ctx context.Context) error {
	if err := s.BeginJoin(); err != nil {
		return err
	}
	defer s.EndJoin() // for an error
	return s.PrepareJoin(ctx)
}
