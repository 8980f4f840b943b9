package session

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.uber.org/goleak"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/observe/event"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeRouter routes to the queues of one node. Its function fields replace methods.
type fakeRouter struct {
	queues    *queue.Manager
	publish   func(m *message.Message, o PublishOptions, done func(PublishResult))
	subscribe func(s Subject, subs []message.Subscription) ([]SubscribeResult, error)
	unsub     error
	delay     time.Duration // of each SUBSCRIBE and UNSUBSCRIBE
	// unsubscribed is called with the removed filters.
	unsubscribed func(filters []string)
	unsubscriber Subject // of the last Unsubscribe
	// far simulates a destination on another node for every message.
	far func(m *message.Message, done func(error))
	// retainedDelay is how long retained messages are not in the metadata yet.
	retainedDelay time.Duration

	mu       sync.Mutex
	subs     map[message.SessionID]map[string]message.Subscription
	retained map[string]*message.Message
	// retainedReads counts the calls of Retained.
	retainedReads int
	txns          *txn.Manager
	payloads      message.PayloadStore
}

func (r *fakeRouter) Publish(m *message.Message, o PublishOptions, done func(PublishResult)) {
	if r.publish != nil {
		r.publish(m, o, done)
		return
	}
	if o.IsRepeat {
		done(PublishResult{Matched: 1, IsAccepted: true})
		return
	}
	type hit struct {
		id  message.SessionID
		sub message.Subscription
	}
	var hits []hit
	r.mu.Lock()
	if m.Retain {
		r.retained[m.Topic] = m
	}
	for id, subs := range r.subs {
		for _, s := range subs {
			if id.Mountpoint == m.Mountpoint && topic.Match(s.Filter, m.Topic) && (!s.NoLocal || m.Publisher != id.ClientID) {
				hits = append(hits, hit{id, s})
			}
		}
	}
	r.mu.Unlock()
	left := int32(len(hits) + 1)
	if r.far != nil {
		left++
	}
	var failed atomic.Value
	end := func(err error) {
		if err != nil {
			failed.Store(err)
		}
		if atomic.AddInt32(&left, -1) == 0 {
			res := PublishResult{Matched: len(hits), IsAccepted: o.Inbound != nil} // otherwise an error is the refusal of a queue
			if e := failed.Load(); e != nil {
				res.Err = e.(error)
			}
			done(res)
		}
	}
	deliver := r.queues.Deliver
	var tx *txn.Tx
	if o.Inbound != nil {
		tx = r.txns.Begin(o.Waker)
		err := r.txns.Admit()
		if err == nil {
			err = o.Inbound.StoreInbound(tx)
		}
		if err != nil {
			tx.Commit()
			done(PublishResult{Err: err})
			return
		}
		left++
		tx.Answer(func(err error, _ wake.Waker) { end(err) })
		deliver = func(id message.SessionID, d queue.Delivery, done func(error)) {
			d.Clean = true // clean sessions too
			done(r.queues.Enqueue(tx, new(queue.Place), id, &d))
		}
	}
	for _, h := range hits {
		d := queue.Delivery{Message: m, QoS: h.sub.QoS, Retain: m.Retain && h.sub.RetainAsPublished, Waker: o.Waker}
		if h.sub.Identifier != 0 {
			d.SubscriptionIDs = []uint32{h.sub.Identifier}
		}
		deliver(h.id, d, func(err error) {
			if errors.Is(err, queue.ErrFull) || errors.Is(err, queue.ErrNoSession) {
				err = nil
			}
			end(err)
		})
	}
	if tx != nil {
		tx.Commit()
	}
	if r.far != nil {
		r.far(m, end)
	}
	end(nil)
}

func (r *fakeRouter) Subscribe(_ context.Context, s Subject, subs []message.Subscription) ([]SubscribeResult, error) {
	if r.subscribe != nil {
		return r.subscribe(s, subs)
	}
	time.Sleep(r.delay)
	r.mu.Lock()
	defer r.mu.Unlock()
	out := make([]SubscribeResult, len(subs))
	if r.subs[s.ID] == nil {
		r.subs[s.ID] = map[string]message.Subscription{}
	}
	for i, sub := range subs {
		_, out[i].Existed = r.subs[s.ID][sub.Filter]
		r.subs[s.ID][sub.Filter] = sub
	}
	return out, nil
}

func (r *fakeRouter) Unsubscribe(_ context.Context, s Subject, filters []string) ([]bool, error) {
	time.Sleep(r.delay)
	r.mu.Lock()
	defer r.mu.Unlock()
	out := make([]bool, len(filters))
	r.unsubscriber = s
	if r.unsubscribed != nil {
		r.unsubscribed(filters)
	}
	for i, f := range filters {
		_, out[i] = r.subs[s.ID][f]
		delete(r.subs[s.ID], f)
	}
	return out, r.unsub
}

func (r *fakeRouter) AwaitRetained(ctx context.Context) {
	select {
	case <-time.After(r.retainedDelay):
	case <-ctx.Done():
	}
}

func (r *fakeRouter) Retained(_, filter string, fn func(*message.Packed)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.retainedReads++
	for name, m := range r.retained {
		if topic.Match(filter, name) {
			fn(new(message.Pack(m, r.payloads)))
		}
	}
}

func (r *fakeRouter) Subscriptions(id message.SessionID) []message.Subscription {
	r.mu.Lock()
	defer r.mu.Unlock()
	var out []message.Subscription
	for _, s := range r.subs[id] {
		out = append(out, s)
	}
	return out
}

func (*fakeRouter) SetScreen(message.SessionID, string, *Screen) {}

func (r *fakeRouter) CountSubscriptions(id message.SessionID) int { return len(r.Subscriptions(id)) }

func (r *fakeRouter) Subscription(id message.SessionID, filter string) (message.Subscription, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s, ok := r.subs[id][filter]
	return s, ok
}

// fakeRegistrar is a cluster of one node.
type fakeRegistrar struct {
	router *fakeRouter
	err    error
	// registered is called at the end of Register.
	registered func()

	mu    sync.Mutex
	known map[message.SessionID]bool
	users map[message.SessionID]*message.User
	// narrowed sessions have lost subscriptions.
	narrowed map[message.SessionID]bool
	index    uint64
	ends     []ConnectionEnd
}

func (f *fakeRegistrar) Register(_ context.Context, r RegisterRequest) (Registration, error) {
	if f.registered != nil {
		defer f.registered()
	}
	reg, err := f.register(r)
	if err != nil {
		return reg, err
	}
	if r.OnOwned != nil {
		r.OnOwned()
	}
	reg.Queue, err = f.router.queues.Open(queue.OpenRequest{
		ID: r.ID, Epoch: reg.Epoch, Durable: r.Durable, Clean: !reg.Present, Expiry: r.Expiry, Options: r.Options,
	})
	return reg, err
}

func (f *fakeRegistrar) register(r RegisterRequest) (Registration, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err != nil {
		return Registration{}, f.err
	}
	f.index++
	present := f.known[r.ID] && !r.CleanStart
	if !present {
		f.router.mu.Lock()
		delete(f.router.subs, r.ID)
		f.router.mu.Unlock()
	}
	f.known[r.ID] = r.Durable
	if r.Imported {
		r.User = *message.ImportUser()
	}
	if !present {
		f.users[r.ID] = &r.User
		delete(f.narrowed, r.ID)
	} else if u := f.users[r.ID]; u != nil && *u != r.User {
		f.users[r.ID] = nil
	}
	return Registration{
		Present: present, Epoch: message.Epoch{Cluster: 1, Index: f.index}, OtherUser: f.users[r.ID] == nil, SubscriptionsRemoved: f.narrowed[r.ID],
	}, nil
}

func (f *fakeRegistrar) Find(id message.SessionID) (present, imported bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	u := f.users[id]
	_, present = f.known[id]
	return present, present && u != nil && *u == *message.ImportUser()
}

func (f *fakeRegistrar) NoteUser(_ context.Context, s Subject, u *message.User, narrowed bool) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if u != nil {
		f.users[s.ID] = u
	}
	f.narrowed[s.ID] = f.narrowed[s.ID] || narrowed
	return nil
}

// forgetUsers simulates sessions of an older version, whose user is unknown.
func (f *fakeRegistrar) forgetUsers() {
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(f.users)
}

func (f *fakeRegistrar) CheckQuorum(bool) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.err
}

func (f *fakeRegistrar) expired(id message.SessionID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.known, id)
}

func (f *fakeRegistrar) OnConnectionEnded(_ context.Context, e ConnectionEnd) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ends = append(f.ends, e)
	if e.Expiry == 0 && e.Epoch.Index == f.index {
		delete(f.known, e.ID)
	}
}

// node runs a Manager with fakes for its collaborators.
type node struct {
	losses    *loss.Ledger
	t         testing.TB
	m         *Manager
	queues    *queue.Manager
	router    *fakeRouter
	registrar *fakeRegistrar
	registry  *metrics.Registry
	store     *msgstore.Store
	// tap, if not nil, wraps the store of the queues.
	tap  func(*msgstore.Store) queue.Store
	wrap func(net.Conn) net.Conn // of the server's ends
	// incarnation counts the starts, so that no message id is used twice.
	incarnation uint32
	set         *Settings
	info        ListenerInfo
	chain       *hook.Chain // of sessions without a connection
	log         *slog.Logger
	banned      func(message.SessionID, string, netip.Addr) string
	events      *event.Log
	crashes     atomic.Int32
	wg          sync.WaitGroup
	sockets     bool
}

func defaults() *Settings {
	return &Settings{
		AllowAnonymous: true, ConnectTimeout: 5 * time.Second, MaxClientIDSize: 100,
		Options:          queue.Options{MaxInflight: 20, MaxOnline: 1000, MaxOffline: 1000},
		ReceiveMaxBroker: 65535, ReceiveMaxClient: 65535, PersistentExpiry: message.NeverExpires,
		MaxLastWillDelay: -1, TopicMaxDepth: 10, MaxPendingAcks: 1000, AuthMaxRounds: 10,
	}
}

type nodeOption func(*node)

func with(fn func(*Settings)) nodeOption { return func(n *node) { fn(n.set) } }

func durable(n *node) { n.openStore(vfs.NewMem()) }

func (n *node) openStore(fs vfs.FS) {
	n.openStoreWith(msgstore.Config{FS: fs, MinFreeBytes: -1})
}

func (n *node) openStoreWith(c msgstore.Config) {
	c.Dir = "store"
	s, err := msgstore.Open(c)
	if err != nil {
		n.t.Fatal(err)
	}
	n.store = s
}

func newNode(t testing.TB, opts ...nodeOption) *node {
	n := prepareNode(t, opts...)
	t.Cleanup(n.stop)
	return n
}

// prepareNode is newNode for callers that stop the node themselves.
func prepareNode(t testing.TB, opts ...nodeOption) *node {
	n := &node{t: t, set: defaults(), registry: metrics.New(), log: slog.New(slog.DiscardHandler)}
	plugins := hook.New(hook.Options{})
	if err := plugins.Attach("permit", hook.Permit{}); err != nil {
		t.Fatal(err)
	}
	n.info = ListenerInfo{Listener: &Listener{Name: "default", Type: "tcp", AllowedVersions: []byte{3, 4, 5, 131, 132}}, Chain: plugins.Default()}
	for _, o := range opts {
		o(n)
	}
	n.start()
	return n
}

// queueCluster implements queue.Cluster and queue.Wills.
type queueCluster struct {
	queue.Standalone
	n *node
}

func (c queueCluster) ExpireSession(id message.SessionID, _ message.Epoch) ([]message.Subscription, bool) {
	c.n.registrar.expired(id)
	return nil, true
}

func (c queueCluster) Publish(id message.SessionID, w queue.Will, done func(error)) {
	c.n.m.PublishWill(id, w, done)
}

func (n *node) start() {
	cfg := queue.Config{Metrics: n.registry}
	if n.store != nil {
		cfg.Store = n.store
		if n.tap != nil {
			cfg.Store = n.tap(n.store)
		}
	}
	cfg.Txns, cfg.Cluster = txn.New(cfg.Store), queueCluster{n: n}
	var err error
	if n.queues, err = queue.New(cfg); err != nil {
		n.t.Fatal(err)
	}
	n.queues.SetWills(queueCluster{n: n})
	if n.router == nil {
		n.router = &fakeRouter{subs: map[message.SessionID]map[string]message.Subscription{}, retained: map[string]*message.Message{}}
		n.registrar = &fakeRegistrar{
			router:   n.router,
			known:    map[message.SessionID]bool{},
			users:    map[message.SessionID]*message.User{},
			narrowed: map[message.SessionID]bool{},
		}
	}
	n.router.queues, n.router.txns = n.queues, cfg.Txns
	var seq atomic.Uint64
	n.incarnation++
	incarnation := n.incarnation
	n.m = New(Config{
		Settings: func() *Settings { return n.set }, Queues: n.queues, Router: n.router, Registrar: n.registrar,
		NextIDs: func(n int) message.ID {
			return message.ID{Origin: 1, Incarnation: incarnation, Sequence: seq.Add(uint64(n)) - uint64(n) + 1}
		},
		Chain:  n.chain,
		Banned: n.banned, Events: n.events, FinishTimeout: testFinishTimeout,
		OnPanic: func(any, []byte) { n.crashes.Add(1) },
		Losses:  n.losses, Metrics: n.registry, Logger: n.log,
	})
	n.queues.Start()
}

func (n *node) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if err := n.m.Shutdown(ctx, packet.ServerShuttingDown, ""); err != nil {
		n.t.Error(err)
	}
	n.wg.Wait()
	n.queues.Close()
	if n.store != nil {
		n.store.Close()
		n.store = nil
	}
}

// metric sums the samples of one name.
func (n *node) metric(name string) int64 {
	for _, s := range metrics.Aggregate(n.registry.Samples()) {
		if s.Name == name {
			return s.Value
		}
	}
	n.t.Errorf("no metric %s", name)
	return -1
}

// client is a raw MQTT client that reads in the background, because a pipe has no buffer.
type client struct {
	t       testing.TB
	nc      net.Conn
	version byte
	in      chan packet.Packet
}

// dial opens a connection whose packets arrive in c.in; the channel is closed
// with the connection.
func (n *node) dial(version byte) *client {
	c := &client{t: n.t, nc: n.pipe(), version: version, in: make(chan packet.Packet, 4096)}
	n.wg.Go(c.read)
	return c
}

// pipe opens a connection and lets the node serve its other end.
func (n *node) pipe() net.Conn {
	here, there := net.Pipe()
	if n.sockets {
		here, there = n.socketPair()
	}
	if n.wrap != nil {
		there = n.wrap(there)
	}
	info := n.info
	n.wg.Go(func() { n.m.Serve(there, &info, func() {}) })
	n.t.Cleanup(func() { here.Close() })
	return here
}

// sockets makes the node's connections TCP, whose readers write directly.
func sockets(n *node) { n.sockets = true }

// socketPair returns the two ends of a connection over loopback.
func (n *node) socketPair() (client, server net.Conn) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		n.t.Fatal(err)
	}
	defer l.Close()
	if client, err = net.Dial("tcp", l.Addr().String()); err != nil {
		n.t.Fatal(err)
	}
	if server, err = l.Accept(); err != nil {
		n.t.Fatal(err)
	}
	return client, server
}

func (c *client) read() {
	defer close(c.in)
	conn := mqtttest.New(c.nc, c.version)
	p, err := conn.Receive()
	for ; err == nil; p, err = conn.Receive() {
		c.in <- p
	}
	if errors.Is(err, mqtttest.ErrMalformed) {
		c.t.Error(err)
	} else if !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrClosedPipe) && !errors.Is(err, os.ErrDeadlineExceeded) {
		c.t.Logf("client read: %v", err)
	}
}

func (c *client) send(ps ...packet.Packet) {
	c.t.Helper()
	_, _ = c.nc.Write(mqtttest.Encode(c.version, ps...)) // the next read returns the error of a closed connection
}

// recv returns the next packet, nil when the connection is closed.
func (c *client) recv() packet.Packet {
	c.t.Helper()
	select {
	case p := <-c.in:
		return p
	case <-time.After(time.Minute):
		c.t.Fatal("no packet came")
		return nil
	}
}

func expect[T packet.Packet](c *client) T {
	c.t.Helper()
	p := c.recv()
	v, ok := p.(T)
	if !ok {
		c.t.Fatalf("got %#v, want %T", p, v)
	}
	return v
}

func (c *client) closed() {
	c.t.Helper()
	if p := c.recv(); p != nil {
		c.t.Fatalf("got %#v, want the connection closed", p)
	}
}

// connect sends CONNECT and returns the answer.
func (c *client) connect(p *packet.Connect) *packet.Connack {
	c.t.Helper()
	p.Version = c.version
	if p.ReceiveMaximum == 0 {
		p.ReceiveMaximum = 65535
	}
	p.RequestProblem = true
	c.send(p)
	return expect[*packet.Connack](c)
}

// join dials and connects a client that must be accepted.
func (n *node) join(version byte, p *packet.Connect) *client {
	n.t.Helper()
	c := n.dial(version)
	if a := c.connect(p); a.Reason != packet.Success {
		n.t.Fatalf("CONNACK %v", a.Reason)
	}
	return c
}

func (c *client) subscribe(filter string, qos byte) *packet.Suback {
	c.t.Helper()
	c.send(&packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: filter, QoS: qos}}})
	return expect[*packet.Suback](c)
}

func ackOf(kind packet.Type, id uint16) *packet.Ack { return &packet.Ack{Kind: kind, PacketID: id} }
