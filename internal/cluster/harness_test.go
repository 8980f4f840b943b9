package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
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
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// node is a Cluster over real metadata and a real cluster port on loopback;
// sessions, queues and routing are fakes.
type node struct {
	*Cluster
	name      string
	meta      *meta.Store
	port      *peer.Port
	sessions  *fakeSessions
	queues    *fakeQueues
	spool     *memorySpool
	left      chan struct{}
	stop      func()
	timeout   atomic.Int64 // remote_enqueue_timeout
	isStopped atomic.Bool  // by Config.Stop
}

type fakeSessions struct {
	stay   atomic.Int64 // connections that do not end
	queues *fakeQueues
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
	f.queues.mu.Lock()
	defer f.queues.mu.Unlock()
	if r := f.queues.records[id]; r != nil {
		r.Epoch = e
	}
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
func (f *fakeSessions) CloseAll(context.Context, packet.Reason, string) error { return nil }
func (f *fakeSessions) HoldPublishes(bool, bool)                              {}
func (f *fakeSessions) Connections() int                                      { return int(f.stay.Load()) }

// fakeQueues keeps queues in memory and hands them over by HandOverPart and Import.
type fakeQueues struct {
	readError  error          // of Session
	opened     *queue.Manager // the queues that Open returns, which stay empty
	mu         sync.Mutex
	entries    map[message.SessionID][]queue.Stored
	records    map[message.SessionID]*message.SessionRecord
	released   map[message.SessionID]int
	marks      map[queue.ImportPart]bool
	expected   map[message.SessionID]bool
	inbound    map[uint16]msgstore.Inbound // of every session
	onImport   func()
	asked      atomic.Int32 // how often DeliverWithheld was called
	refuse     atomic.Bool  // lets the next DeliverWithheld fail
	refuseOpen atomic.Bool  // lets the next Open fail
	left       int
}

var errDisk = errors.New("the disk is full")

func newFakeQueues() *fakeQueues {
	opened, err := queue.New(queue.Config{Metrics: metrics.New()})
	if err != nil { // there is no store
		panic(err)
	}
	return &fakeQueues{
		opened: opened, entries: map[message.SessionID][]queue.Stored{}, records: map[message.SessionID]*message.SessionRecord{},
		released: map[message.SessionID]int{}, marks: map[queue.ImportPart]bool{}, expected: map[message.SessionID]bool{},
	}
}

func (f *fakeQueues) Open(r queue.OpenRequest) (*queue.Queue, error) {
	if f.refuseOpen.Swap(false) {
		return nil, errDisk
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.expected, r.ID)
	if _, ok := f.entries[r.ID]; !ok {
		f.entries[r.ID] = nil
	}
	f.records[r.ID] = &message.SessionRecord{ID: r.ID, Epoch: r.Epoch, Expiry: r.Expiry}
	return f.opened.Open(queue.OpenRequest{ID: r.ID, Expiry: message.NeverExpires})
}

func (f *fakeQueues) Delete(id message.SessionID) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, ok := f.entries[id]
	delete(f.entries, id)
	delete(f.records, id)
	return ok
}

func (f *fakeQueues) DeleteIf(id message.SessionID, _ func(message.Epoch) bool) bool {
	return f.Delete(id)
}

func (*fakeQueues) DeleteCopied(context.Context, message.SessionID, msgstore.Position, func() bool) error {
	return nil
}

func (f *fakeQueues) DeleteDrained(id message.SessionID, theirs func() bool) bool {
	return f.DeleteMoved(id, theirs) || true
}

func (f *fakeQueues) DeleteMoved(id message.SessionID, theirs func() bool) bool {
	return theirs() && f.Delete(id)
}

func (f *fakeQueues) Info(id message.SessionID) (queue.Info, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	e, ok := f.entries[id]
	return queue.Info{ID: id, Durable: true, Pending: len(e)}, ok
}

func (f *fakeQueues) RedispatchOffline()      {}
func (f *fakeQueues) CountRedispatching() int { return f.left }
func (f *fakeQueues) OutdateSubscriptions()   {}

func (f *fakeQueues) Each(fn func(queue.Info) bool) {
	f.mu.Lock()
	ids := slices.Collect(maps.Keys(f.entries))
	f.mu.Unlock()
	for _, id := range ids {
		fn(queue.Info{ID: id, Durable: true})
	}
}

func (f *fakeQueues) Session(id message.SessionID) (*message.SessionRecord, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.records[id], f.readError
}

func (f *fakeQueues) HandOverPart(_ context.Context, id message.SessionID, from uint64, limit int, theirs func() bool) (queue.Part, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	all, ok := f.entries[id]
	if !ok {
		return queue.Part{}, queue.ErrNoSession
	}
	if !theirs() {
		return queue.Part{}, queue.ErrNotOwner
	}
	h := queue.Part{Next: from}
	if from == 0 {
		h.Inbound = f.inbound
	}
	all = slices.DeleteFunc(all, func(e queue.Stored) bool { return e.Seq < from })
	f.entries[id] = all
	for _, e := range all {
		if len(h.Entries) == limit {
			h.More = true
			break
		}
		h.Entries = append(h.Entries, e)
		h.Next = e.Seq + 1
	}
	return h, nil
}

func (f *fakeQueues) Import(_ context.Context, id message.SessionID, h queue.Part, mark queue.ImportPart) error {
	if f.onImport != nil {
		f.onImport()
	}
	f.mu.Lock()
	if h.Inbound != nil {
		f.inbound = h.Inbound
	}
	defer f.mu.Unlock()
	if f.marks[mark] {
		return nil
	}
	f.marks[mark] = true
	f.entries[id] = append(f.entries[id], h.Entries...)
	return nil
}

func (f *fakeQueues) ImportProgress(message.SessionID, queue.ImportPart) (uint64, error) {
	return 0, nil
}
func (f *fakeQueues) DeleteImportProgress(message.SessionID, queue.ImportPart) {}
func (f *fakeQueues) DeliverWithheld(message.SessionID, func(message.NodeID, message.Epoch) bool) error {
	f.asked.Add(1)
	if f.refuse.Swap(false) {
		return errDisk
	}
	return nil
}

func (f *fakeQueues) MergeHistory(message.SessionID, queue.History) {}

func (f *fakeQueues) EndImport(id message.SessionID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.released[id]++
}

func (f *fakeQueues) add(id message.SessionID, n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.entries[id] = slices.Clip(f.entries[id])
	for i := range n {
		seq := uint64(len(f.entries[id]) + 1)
		f.entries[id] = append(f.entries[id], queue.Stored{Seq: seq, Message: &message.Message{Topic: fmt.Sprint("t", i), QoS: 1}})
	}
}

func (f *fakeQueues) len(id message.SessionID) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.entries[id])
}

func (f *fakeQueues) Expect(id message.SessionID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.expected[id] = true
}

func (f *fakeQueues) CancelExpect(id message.SessionID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.expected, id)
}

func (f *fakeQueues) IsExpected(id message.SessionID) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.expected[id]
}

func (f *fakeQueues) ListExpected() []message.SessionID {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Collect(maps.Keys(f.expected))
}

func (f *fakeQueues) HasQueue(id message.SessionID) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, ok := f.entries[id]
	return ok
}

// fakeRouter records the requested and the received marks, and has no routes.
type fakeRouter struct {
	n      *node
	mu     sync.Mutex
	passed map[message.NodeID]uint64
}

func (s *fakeRouter) AwaitSent(ctx context.Context, index uint64) error {
	return s.n.meta.WaitApplied(ctx, index)
}

func (s *fakeRouter) SendMark(ctx context.Context, to message.NodeID, index uint64) error {
	if err := s.AwaitSent(ctx, index); err != nil {
		return err
	}
	sent := make(chan error, 1)
	s.n.port.Send(to, &peer.Mark{Index: index}, func(_ peer.Code, err error) { sent <- err })
	return <-sent
}

func (s *fakeRouter) LastMark(n message.NodeID) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.passed[n]
}

func (s *fakeRouter) AwaitMark(ctx context.Context, n message.NodeID, index uint64) error {
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for s.LastMark(n) < index {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// Receive implements peer.Receiver.
func (s *fakeRouter) Receive(_ context.Context, from peer.Identity, f peer.Frame, done func(peer.Code)) {
	if mark, ok := f.(*peer.Mark); ok {
		s.mu.Lock()
		s.passed[from.Node] = max(s.passed[from.Node], mark.Index)
		s.mu.Unlock()
	}
	done(peer.CodeAccepted)
}

func (s *fakeRouter) RemoveClean(message.SessionID) {}
func (s *fakeRouter) AwaitRetained(context.Context) {}
func (s *fakeRouter) AnnounceAgain()                {}

func (s *fakeRouter) DiscardSpooled(message.NodeID, uint64) int       { return 0 }
func (*fakeRouter) ForwardSpooled(context.Context, *state.Member) int { return 0 }

func (s *fakeRouter) Reroute(_ message.NodeID, _ peer.Frame, _ bool, done func(peer.Frame)) {
	done(nil)
}

// memorySpool is a spool in memory.
type memorySpool struct {
	mu      sync.Mutex
	records map[message.NodeID][]peer.Spooled
}

func (s *memorySpool) Append(n message.NodeID, seq uint64, frame []byte, done func(error)) {
	s.mu.Lock()
	s.records[n] = append(s.records[n], peer.Spooled{Seq: seq, Frame: frame})
	s.mu.Unlock()
	done(nil)
}

func (s *memorySpool) Nodes() ([]message.NodeID, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.records)), nil
}

func (s *memorySpool) Replace(_ message.NodeID, _ uint64, _ []byte, done func(error)) { done(nil) }

func (s *memorySpool) Read(n message.NodeID, from uint64, limit int) ([]peer.Spooled, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []peer.Spooled
	for _, r := range s.records[n] {
		if r.Seq >= from && len(out) < limit {
			out = append(out, r)
		}
	}
	return out, nil
}

func (s *memorySpool) Truncate(n message.NodeID, upTo uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.records[n] = slices.DeleteFunc(s.records[n], func(r peer.Spooled) bool { return r.Seq <= upTo })
	return nil
}

func (s *memorySpool) len(n message.NodeID) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.records[n])
}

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
		name: name, left: make(chan struct{}), queues: newFakeQueues(), spool: &memorySpool{records: map[message.NodeID][]peer.Spooled{}},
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
		Dial:     func(ctx context.Context, a string) (net.Conn, error) { return d.DialContext(ctx, "tcp", a) },
		OnLink: func(node message.NodeID, up bool) {
			if c := obs.get(); c != nil {
				c.OnLink(node, up)
			}
		},
		Spool: n.spool, Logger: log, Metrics: reg,
	})
	if err != nil {
		t.Fatal(err)
	}
	streams := &fakeRouter{n: n, passed: map[message.NodeID]uint64{}}
	n.port.SetReceiver(streams)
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
	n.Cluster = New(Config{
		Self: id, Name: name, Address: address, Version: "test", Meta: n.meta, Port: n.port, Sessions: n.sessions,
		Queues: n.queues, HandoverQueues: n.queues, Records: n.queues, Router: streams, Spool: n.spool, Listeners: fakeListeners{}, EnqueueTimeout: func() time.Duration { return time.Duration(n.timeout.Load()) }, JoinTimeout: 20 * time.Second,
		QueueOptions: func() queue.Options { return queue.Options{} }, DownAfter: time.Second,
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

func (*fakeRouter) HasOnlineMember(message.SessionID, string, string) bool { return false }
