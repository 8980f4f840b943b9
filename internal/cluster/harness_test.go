package cluster

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"go.uber.org/goleak"
	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/stall"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/test/storetest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// Unreachable is an address that refuses the connections of all nodes, without any use of the network.
const Unreachable = "127.0.0.1:1"

// node is a Cluster over real metadata and a real cluster port on loopback;
// connections and routing are fakes.
type node struct {
	*Cluster
	name      string
	meta      *meta.Store
	port      *peer.Port
	sessions  *fakeSessions
	queues    *storedQueues
	left      chan struct{}
	stop      func()
	timeout   atomic.Int64 // remote_enqueue_timeout
	isStopped atomic.Bool  // by Config.Stop
}

type fakeSessions struct {
	stay   atomic.Int64 // connections that do not end
	queues *storedQueues
	mu     sync.Mutex
	closed map[message.SessionID]packet.Reason
	infos  []session.Info
}

func (f *fakeSessions) Disconnect(id message.SessionID, o session.DisconnectOptions) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed[id] = o.Reason
	return true
}

func (f *fakeSessions) SetEpoch(id message.SessionID, e message.Epoch) {
	f.queues.SetEpoch(id, e)
}

func (f *fakeSessions) reason(id message.SessionID) packet.Reason {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.closed[id]
}

func (f *fakeSessions) Each(fn func(session.Info) bool) {
	for _, i := range f.infos {
		if !fn(i) {
			return
		}
	}
}
func (f *fakeSessions) CloseAll(context.Context, packet.Reason, string) error           { return nil }
func (f *fakeSessions) PublishWill(_ message.SessionID, _ queue.Will, done func(error)) { done(nil) }
func (f *fakeSessions) HoldPublishes(bool, bool)                                        {}
func (f *fakeSessions) Connections() int                                                { return int(f.stay.Load()) }

// storedQueues are real queues in a store in memory. They implement Records.
type storedQueues struct {
	*queue.Manager
	t            *testing.T
	store        *msgstore.Store
	replica      *storetest.Replica
	txns         *txn.Manager
	isUnreadable atomic.Bool
}

func newStoredQueues(t *testing.T) *storedQueues {
	store, replica := storetest.Open(t)
	q := &storedQueues{t: t, store: store, replica: replica, txns: txn.New(store)}
	var err error
	if q.Manager, err = queue.New(queue.Config{Store: store, Txns: q.txns}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(q.Close)
	return q
}

func unlimited() queue.Options { return queue.Options{MaxOnline: -1, MaxOffline: -1} }

func (q *storedQueues) Session(id message.SessionID) (*message.SessionRecord, error) {
	if q.isUnreadable.Load() {
		return nil, msgstore.ErrUnavailable
	}
	return q.store.Session(id)
}

// put stores a session with n messages, without registering it.
func (q *storedQueues) put(r *message.SessionRecord, n int) {
	opened, err := q.Open(queue.OpenRequest{
		ID: r.ID, Epoch: r.Epoch, Durable: true, Expiry: r.Expiry, Options: unlimited(),
		Subscriptions: func() []message.Subscription { return r.Subscriptions },
	})
	if err != nil {
		q.t.Fatal(err)
	}
	if r.OfflineSince != 0 {
		opened.SetOfflineSince(time.UnixMilli(r.OfflineSince))
	}
	q.add(r.ID, n)
}

func (q *storedQueues) add(id message.SessionID, n int) { q.addOfSize(id, n, 0) }

func (q *storedQueues) addOfSize(id message.SessionID, n, size int) {
	q.t.Helper()
	if err := q.txns.DoAndWait(q.t.Context(), func(tx *txn.Tx) (err error) {
		for range n {
			unique := tx.Issuer().NewID(0)
			m := &message.Message{ID: message.ID{Origin: message.NodeID(unique.Run), Sequence: uint64(unique.Time)}, Topic: "t", QoS: 1, Payload: make([]byte, size)}
			err = errors.Join(err, q.Enqueue(tx, new(queue.Place), id, &queue.Delivery{Message: m, QoS: 1}))
		}
		return err
	}); err != nil {
		q.t.Fatal(err)
	}
}

func (q *storedQueues) len(id message.SessionID) int {
	i, _ := q.Info(id)
	return i.Pending + i.Inflight
}

// fakeRouter has no routes. Package simulation tests the cluster with outboxes and groups that are not empty.
type fakeRouter struct{}

func (fakeRouter) Receive(_ context.Context, _ peer.Identity, _ peer.Frame, done func(peer.Code)) {
	done(peer.CodeAccepted)
}

func (fakeRouter) RemoveClean(message.SessionID) {}
func (fakeRouter) AwaitRetained(context.Context) {}
func (fakeRouter) AnnounceAgain()                {}

type noStandIns struct{ StandIns }

func (noStandIns) FlushOutbox(context.Context, message.SessionID) {}
func (noStandIns) Fence(message.NodeID) bool                      { return false }

type fakeListeners struct{}

func (fakeListeners) Suspend()      {}
func (fakeListeners) Resume() error { return nil }

// late forwards the calls of the metadata store to a Cluster that is created after it.
type late struct {
	mu sync.Mutex
	c  *Cluster
}

func (l *late) get() *Cluster {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.c
}

func (l *late) Apply(i uint64, e []state.Event) {
	if c := l.get(); c != nil {
		c.Apply(i, e)
	}
}

func (l *late) Reset(i uint64, v *state.View) {
	if c := l.get(); c != nil {
		c.Reset(i, v)
	}
}

func (l *late) Quorum(ok bool) {
	if c := l.get(); c != nil {
		c.Quorum(ok)
	}
}

// start runs a node with a name and a cookie on a free loopback port.
func start(t *testing.T, name, cookie string) *node {
	t.Helper()
	return startAt(t, name, cookie, func(listens string) string { return listens })
}

// startTwo starts a cluster of the nodes a and b.
func startTwo(t *testing.T) (a, b *node) {
	t.Helper()
	a, b = start(t, "a@127.0.0.1", cookie), start(t, "b@127.0.0.1", cookie)
	if err := b.join(t, a); err != nil {
		t.Fatal(err)
	}
	return a, b
}

// startThree starts a cluster of the nodes a, b and c.
func startThree(t *testing.T) (a, b, c *node) {
	t.Helper()
	a, b = startTwo(t)
	c = start(t, "c@127.0.0.1", cookie)
	if err := c.join(t, a); err != nil {
		t.Fatal(err)
	}
	return a, b, c
}

// startAt runs a node whose announced address differs from its listener's.
func startAt(t *testing.T, name, cookie string, announced func(listens string) string) *node {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := announced(ln.Addr().String())
	id := message.NodeID(uint64(ln.Addr().(*net.TCPAddr).Port)<<20 | 1)
	n := &node{
		name: name, left: make(chan struct{}), queues: newStoredQueues(t),
		sessions: &fakeSessions{closed: map[message.SessionID]packet.Reason{}},
	}
	n.sessions.queues = n.queues
	n.timeout.Store(int64(5 * time.Second))
	log, reg := slog.New(slog.DiscardHandler), metrics.New()
	var obs late
	var d net.Dialer
	n.port, err = peer.New(peer.Config{
		Identity: peer.Identity{Node: id, Name: name, Incarnation: 1, Version: "test", Address: address},
		Secret:   peer.NewSecret(cookie),
		Dial: func(ctx context.Context, a string) (net.Conn, error) {
			if a == Unreachable {
				return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
			}
			return d.DialContext(ctx, "tcp", a)
		},
		OnLink: func(node message.NodeID, up bool) {
			if c := obs.get(); c != nil {
				c.OnLink(node, up)
			}
		},
		Logger: log, Metrics: reg,
	})
	if err != nil {
		t.Fatal(err)
	}
	n.port.SetReceiver(fakeRouter{})
	transport := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: n.port.StreamLayer(), MaxPool: 2, Timeout: 5 * time.Second, Logger: hclog.NewNullLogger(),
	})
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { _ = n.port.Run(ctx, ln) })
	n.meta, err = meta.Open(meta.Config{
		Dir: filepath.Join(t.TempDir(), "meta"), NodeID: id, Name: name, Address: address, Version: "test", Incarnation: 1,
		Transport: transport, Observer: &obs, Logger: log, Metrics: reg, NetsplitGrace: time.Second,
		OnIncarnation: func(uint32) {}, OnRemoved: func() {}, OnFatal: func(err error) { panic(err) },
		Caller: func(ctx context.Context) (message.NodeID, bool) {
			who, ok := peer.CallerFrom(ctx)
			return who.Node, ok
		},
		Dial: func(ctx context.Context, node message.NodeID) (grpc.ClientConnInterface, error) {
			return n.port.Conn(ctx, node)
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	outboxes, err := outbox.New(outbox.Config{Txns: n.queues.txns, Store: n.queues.store, Metrics: reg})
	if err != nil {
		t.Fatal(err)
	}
	groups, err := group.New(group.Config{Self: id, Txns: n.queues.txns, Store: n.queues.store, Queues: n.queues.Manager, Outboxes: outboxes, Metrics: reg})
	if err != nil {
		t.Fatal(err)
	}
	n.Cluster = New(Config{
		Self: id, Name: name, Address: address, Version: "test", Meta: n.meta, Port: n.port, Sessions: n.sessions,
		Queues: n.queues.Manager, Txns: n.queues.txns, Outboxes: outboxes, Groups: groups, StandIns: noStandIns{},
		Records: n.queues, Router: fakeRouter{}, Listeners: fakeListeners{}, JoinTimeout: 20 * time.Second,
		Settings: n, DownAfter: time.Second,
		OnLeft: sync.OnceFunc(func() { close(n.left) }), Stop: func() { n.isStopped.Store(true) }, Metrics: reg, Logger: log,
		RemoveExpired: func(context.Context, time.Time) error { return nil },
		Replicas:      noReplica{}, ReassignAfter: func() time.Duration { return time.Hour },
		Stalls: new(stall.Detector), RegistersAlone: func() bool { return false },
	})
	obs.mu.Lock()
	obs.c = n.Cluster
	obs.mu.Unlock()
	srv := grpc.NewServer(peer.ServerOptions()...)
	n.meta.RegisterGRPC(srv)
	n.RegisterGRPC(srv)
	pb.RegisterSessionServiceServer(srv, sessionCalls{c: n.Cluster})
	wg.Go(func() { _ = srv.Serve(n.port.GRPC()) })
	wg.Go(func() { _ = n.Run(ctx) })
	n.stop = sync.OnceFunc(func() {
		cancel()
		srv.Stop()
		_ = n.meta.Close()
		_ = transport.Close()
		_ = n.port.Close()
		wg.Wait()
	})
	t.Cleanup(n.stop)
	await(t, "the node is settled", func() error {
		select {
		case <-n.Reconciled():
			return nil
		default:
			return errors.New("not settled")
		}
	})
	return n
}

// sessionCalls is the part of the admin API that nodes call.
type sessionCalls struct {
	pb.UnimplementedSessionServiceServer
	c *Cluster
}

func (s sessionCalls) DisconnectSession(ctx context.Context, r *pb.DisconnectSessionRequest) (*pb.DisconnectSessionResponse, error) {
	return s.c.Disconnect(ctx, r)
}

func (n *node) discovery() string { return n.name + ":" + strconv.Itoa(int(n.cfg.Self>>20)) }

func (n *node) join(t *testing.T, to *node) error {
	t.Helper()
	_, err := n.Join(context.Background(), to.discovery(), func(pb.JoinPhase, string) {})
	return err
}

// await polls until ok is nil.
func await(t *testing.T, what string, ok func() error) {
	t.Helper()
	deadline := time.Now().Add(20 * time.Second)
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for {
		err := ok()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s: %v", what, err)
		}
		<-tick.C
	}
}

// noReplica is a node that keeps one copy. Package simulation tests nodes with two.
type noReplica struct{}

func (noReplica) Wake()                                   {}
func (noReplica) IsRecovering() bool                      { return false }
func (noReplica) AwaitChecked(context.Context) error      { return nil }
func (noReplica) Release(context.Context) (func(), error) { return func() {}, nil }

func (*node) QueueOptions() queue.Options     { return unlimited() }
func (n *node) EnqueueTimeout() time.Duration { return time.Duration(n.timeout.Load()) }
