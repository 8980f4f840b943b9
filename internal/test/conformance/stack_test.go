package conformance

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/cluster"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/cluster/router"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/test/deliverytest"
	"github.com/mqadmin/mqadmin/internal/test/nodetest"
)

// stack is the broker from the session engine down, composed as
// internal/broker does, for virtual time: connections are pipes, messages lie
// on a disk in memory. It lives inside one synctest bubble.
type stack struct {
	t        testing.TB
	settings session.Settings
	fs       vfs.FS
	dir      string // of the metadata
	separate bool   // a copy for each of a client's subscriptions
	starts   uint32
	running  bool

	registry *metrics.Registry
	store    *msgstore.Store
	meta     *meta.Store
	queues   *queue.Manager
	outboxes *outbox.Manager
	groups   *group.Manager
	router   *router.Router
	sessions *session.Manager
	cluster  *cluster.Cluster
	port     *peer.Port
	info     session.ListenerInfo
	cancel   context.CancelFunc
	wg       sync.WaitGroup

	transport *raft.InmemTransport
	observer  *late
}

// secret is stretched once: that costs time on purpose.
var secret = sync.OnceValue(func() peer.Secret { return peer.NewSecret("conformance") })

const self = message.NodeID(1)

// defaults are the broker's own, without authentication.
func defaults() session.Settings {
	return session.Settings{
		AllowAnonymous: true, ConnectTimeout: 5 * time.Second, MaxClientIDSize: 100,
		Options:          queue.Options{MaxInflight: 20, MaxOnline: 1000, MaxOffline: 1000},
		ReceiveMaxBroker: 65535, ReceiveMaxClient: 65535, PersistentExpiry: message.NeverExpires,
		MaxLastWillDelay: -1, TopicMaxDepth: 10, MaxPendingAcks: 1000, AuthMaxRounds: 10,
	}
}

// late passes the events of the metadata store on once an observer exists.
type late struct {
	mu        sync.Mutex
	kept      []func(meta.Observer)
	observers []meta.Observer
}

func (l *late) tell(fn func(meta.Observer)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.observers == nil {
		l.kept = append(l.kept, fn)
	}
	for _, o := range l.observers {
		fn(o)
	}
}

func (l *late) attach(os ...meta.Observer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, fn := range l.kept {
		for _, o := range os {
			fn(o)
		}
	}
	l.observers = os
}

func (l *late) Apply(i uint64, e []state.Event) { l.tell(func(o meta.Observer) { o.Apply(i, e) }) }
func (l *late) Reset(i uint64, v *state.View)   { l.tell(func(o meta.Observer) { o.Reset(i, v) }) }
func (l *late) Quorum(ok bool)                  { l.tell(func(o meta.Observer) { o.Quorum(ok) }) }

func (liveSettings) RegistersAlone() bool         { return false }
func (liveSettings) HasChosenReassignAfter() bool { return false }
func (liveSettings) ReassignAfter() time.Duration { return time.Hour }

type noListeners struct{}

func (noListeners) Suspend()      {}
func (noListeners) Resume() error { return nil }

// start opens everything; after stop it may be called again, for a restart.
func (s *stack) start() {
	s.starts++
	s.registry = metrics.New()
	s.openStores()
	s.openEngine()
	s.observer.attach(s.cluster, s.router)
	ctx, cancel := context.WithCancel(context.Background())
	s.cancel = cancel
	s.wg.Go(func() { _ = s.cluster.Run(ctx) })
	s.wg.Go(func() { s.outboxes.Run(ctx) })
	s.wg.Go(func() { s.groups.Run(ctx) })
	s.queues.Start()
	<-s.cluster.Reconciled()
	synctest.Wait()
	if !s.router.IsReady() {
		s.t.Fatal("the routing tables are not loaded")
	}
	s.running = true
}

func (s *stack) must(err error) {
	if err != nil {
		s.t.Helper()
		s.t.Fatal(err)
	}
}

func (s *stack) openStores() {
	log := slog.New(slog.DiscardHandler)
	var err error
	s.store, err = msgstore.Open(msgstore.Config{Dir: "store", FS: s.fs, MinFreeBytes: -1, Metrics: s.registry, Logger: log})
	s.must(err)
	s.port, err = peer.New(peer.Config{
		Identity: peer.Identity{Node: self, Name: "n", Incarnation: s.starts, Version: "test", Address: "n:1"}, Secret: secret(),
		Dial:   func(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed },
		OnLink: func(message.NodeID, bool) {}, Logger: log, Metrics: s.registry,
	})
	s.must(err)
	_, s.transport = raft.NewInmemTransport("n:1")
	s.observer = &late{}
	s.meta, err = meta.Open(meta.Config{
		Dir: s.dir, NodeID: self, Name: "n", Address: "n:1", Version: "test", Incarnation: s.starts, Transport: s.transport,
		Observer: s.observer, Logger: log, Metrics: s.registry,
		OnIncarnation: func(uint32) {}, OnRemoved: func() {}, OnFatal: func(err error) { panic(err) },
		Dial: func(context.Context, message.NodeID) (grpc.ClientConnInterface, error) { return nil, net.ErrClosed },
	})
	s.must(err)
}

func (s *stack) openEngine() {
	log := slog.New(slog.DiscardHandler)
	var seq atomic.Uint64
	incarnation := s.starts
	nextIDs := func(n int) message.ID {
		return message.ID{Origin: self, Incarnation: incarnation, Sequence: seq.Add(uint64(n)) - uint64(n) + 1}
	}
	txns, lateCluster, lateOwners := txn.New(s.store), &struct{ router.Cluster }{}, &struct{ queue.Cluster }{}
	var err error
	s.queues, err = queue.New(queue.Config{Store: s.store, Txns: txns, Cluster: lateOwners, Metrics: s.registry, Logger: log})
	s.must(err)
	s.router = router.New(router.Config{
		Self: self, Queues: s.queues, Links: s.port, Metadata: s.meta, Subscriptions: s.meta, Routes: s.meta, Retained: s.meta,
		Settings: func() *router.Settings { return &router.Settings{} }, Metrics: s.registry, Logger: log,
		SeparateOverlapping: s.separate, Txns: txns, Cluster: lateCluster, NewID: func() message.ID { return nextIDs(1) },
	})
	s.outboxes, s.groups = deliverytest.Attach(s.t, s.router, s.store, group.Config{
		Self: self, Txns: txns, Queues: s.queues, Settings: liveSettings{s}, Metrics: s.registry, Logger: log,
	})
	s.sessions = session.New(session.Config{
		DiscardWill: func(id message.SessionID, w *queue.Will) { s.cluster.Wills.Discard(id, w) },
		Settings:    func() *session.Settings { return &s.settings }, Queues: s.queues, Router: s.router, Registrar: registrar{s},
		NextIDs: nextIDs,
		OnPanic: func(v any, stack []byte) { s.t.Errorf("a connection panicked: %v\n%s", v, stack) },
		Metrics: s.registry, Logger: log,
	})
	s.cluster = cluster.New(cluster.Config{
		Self: self, Name: "n", Address: "n:1", Version: "test", Meta: s.meta, Port: s.port, Sessions: s.sessions, Queues: s.queues,
		Records: s.store, Router: s.router, Listeners: noListeners{}, Bans: &cluster.Bans{Meta: s.meta},
		JoinTimeout: time.Second, Settings: liveSettings{s}, DownAfter: time.Second,
		Replicas: noReplica{}, Stalls: new(monotonic.StallDetector),
		Txns: txns, Outboxes: s.outboxes, Groups: s.groups, StandIns: nodetest.NoStandIns{},
		Metrics: s.registry, Logger: log,
	})
	lateCluster.Cluster = s.cluster.Failover
	lateOwners.Cluster = s.cluster
	s.queues.SetWills(s.cluster.Wills)
	plugins := hook.New(hook.Options{})
	s.must(plugins.Attach("gatekeeper", gatekeeper{}))
	s.info = session.ListenerInfo{
		Listener: &session.Listener{Name: "default", Type: "tcp", AllowedVersions: []byte{3, 4, 5, 131, 132}}, Chain: plugins.Default(),
	}
}

// liveSettings implements group.LiveSettings and handover.LiveSettings.
type liveSettings struct{ s *stack }

func (l liveSettings) QueueOptions() queue.Options { return l.s.settings.Options }
func (liveSettings) GroupSettings() group.Settings { return group.Settings{} }
func (liveSettings) IsOnlineOnly(string) bool      { return false }
func (liveSettings) EnqueueTimeout() time.Duration { return time.Second }

// gatekeeper allows everything but topics below "denied/", with a reason in
// words that are long.
type gatekeeper struct{ hook.Permit }

func (gatekeeper) decide(topic string) hook.Result {
	if strings.HasPrefix(topic, "denied/") {
		return hook.Result{Verdict: hook.Refuse, Reason: packet.NotAuthorized, Text: long(200)}
	}
	return hook.Allow()
}

// AuthOnPublish implements hook.AuthOnPublish.
func (g gatekeeper) AuthOnPublish(_ context.Context, p *hook.Publish) (*hook.PublishModifiers, hook.Result) {
	return nil, g.decide(p.Topic)
}

// AuthOnSubscribe implements hook.AuthOnSubscribe.
func (g gatekeeper) AuthOnSubscribe(_ context.Context, s *hook.Subscribe) (*hook.SubscribeModifiers, hook.Result) {
	return nil, g.decide(s.Subscriptions[0].Filter)
}

// stop ends all connections and closes everything, from the top down.
func (s *stack) stop() {
	if !s.running {
		return
	}
	s.running = false
	ctx, end := context.WithTimeout(context.Background(), time.Minute)
	defer end()
	s.must(s.sessions.Shutdown(ctx, packet.ServerShuttingDown, ""))
	s.cluster.AwaitRecordedEnds(ctx)
	s.cancel()
	s.wg.Wait()
	s.router.Close()
	s.queues.Close()
	s.must(s.meta.Close())
	s.must(s.transport.Close())
	s.must(s.port.Close())
	s.must(s.store.Close())
}

// dial opens a connection.
func (s *stack) dial() net.Conn {
	here, there := net.Pipe()
	s.wg.Go(func() { s.sessions.Serve(there, &s.info, func() {}) })
	return here
}

// registrar breaks the circle between sessions and cluster.
type registrar struct{ s *stack }

// Register implements session.Registrar.
func (r registrar) Register(ctx context.Context, q session.RegisterRequest) (session.Registration, error) {
	return r.s.cluster.Register(ctx, q)
}

// CheckQuorum implements session.Registrar.
func (r registrar) CheckQuorum(allowNetsplit bool) error {
	return r.s.cluster.CheckQuorum(allowNetsplit)
}

// Find implements session.Registrar.
func (r registrar) Find(id message.SessionID) (present, imported bool) {
	return r.s.cluster.FindSession(id)
}

// NoteUser implements session.Registrar.
func (r registrar) NoteUser(ctx context.Context, s session.Subject, u *message.User, narrowed bool) error {
	return r.s.cluster.NoteUser(ctx, s, u, narrowed)
}

// OnConnectionEnded implements session.Registrar.
func (r registrar) OnConnectionEnded(ctx context.Context, e session.ConnectionEnd) {
	r.s.cluster.OnConnectionEnded(ctx, e)
}

// noReplica is a node that keeps one copy of its messages.
type noReplica struct{}

func (noReplica) NameAwaitedHolder() string               { return "" }
func (noReplica) MayLackLastWrite() bool                  { return false }
func (noReplica) IsRecovering() bool                      { return false }
func (noReplica) AwaitChecked(context.Context) error      { return nil }
func (noReplica) WaiveHolder()                            {}
func (noReplica) FindTaker() message.NodeID               { return 0 }
func (noReplica) FindExposed() msgstore.Position          { return 0 }
func (noReplica) EndExposure(context.Context) error       { return nil }
func (noReplica) Release(context.Context) (func(), error) { return func() {}, nil }
