package group

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/test/storetest"
)

// This file connects nodes with real stores, queues and outboxes. It takes the place of the router, the links and the metadata.
// clients_test.go has the publishers and the members.

var workKey = Key{Name: "work", Filter: "#"}

type testCluster struct {
	t         *testing.T
	noteBytes atomic.Int64 // that all nodes have sent

	mu      sync.Mutex // guards the following fields, the rosters, the links and the conditions of the nodes
	nodes   []*node
	rosters map[Key]*testRoster
	owners  map[string]message.NodeID // of the sessions
	links   map[[2]message.NodeID]*link
	stamp   uint64
}

// conditions are the answers that a node gets from its surroundings.
type conditions struct {
	Settings
	queues                                  queue.Options
	onlineOnlyTopic                         string
	isCutOff, losesNotes                    bool
	losesOffers, losesAnswers               bool
	mayLackMembers, hasStaleView, isRemoved bool
	// isAwaited: the other nodes do not give it up while it is cut off.
	isAwaited bool
	// doubtsResent: another node may have accepted the messages that are resent to it.
	doubtsResent bool
}

type node struct {
	*rig
	c          *testCluster
	id         message.NodeID
	conditions conditions
	log        *logRecorder
	published  uint64
}

// withNode runs a test on a cluster of one node, in which workKey is declared.
func withNode(t *testing.T, test func(c *testCluster, a *node)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		// The nodes tick for ever, so synctest would not notice a test that hangs.
		defer time.AfterFunc(time.Hour, func() { panic(t.Name() + " hangs") }).Stop()
		c := &testCluster{t: t, rosters: map[Key]*testRoster{}, owners: map[string]message.NodeID{}, links: map[[2]message.NodeID]*link{}}
		c.declare(groupinfo.Declaration{})
		defer func() { // before any store is closed
			for _, n := range c.nodes {
				n.stop()
			}
			rest()
		}()
		test(c, c.addNode())
	})
}

func withPair(t *testing.T, test func(c *testCluster, a, b *node)) {
	t.Helper()
	withNode(t, func(c *testCluster, a *node) { test(c, a, c.addNode()) })
}

func (c *testCluster) addNode() *node {
	n := &node{rig: &rig{t: c.t}, c: c, id: message.NodeID(len(c.nodes) + 1), log: &logRecorder{Handler: slog.DiscardHandler}}
	n.conditions = conditions{Settings: Settings{MaxDeadLetters: 100}, queues: queue.Options{MaxOnline: -1, MaxOffline: -1}}
	n.store, n.replica = storetest.Open(c.t)
	n.start()
	c.change(func() { c.nodes = append(c.nodes, n) })
	n.set(func(*conditions) {})
	return n
}

func (n *node) start() {
	n.open()
	n.run()
}

func (n *node) open() {
	txns, registry, log, s := txn.New(n.store), metrics.New(), slog.New(n.log), surroundings{n: n, c: n.c}
	queues, err := queue.New(queue.Config{Store: n.store, Txns: txns, Metrics: registry})
	n.must(err)
	outboxes, err := outbox.New(outbox.Config{Store: n.store, Txns: txns, Network: s, Metrics: registry, Logger: log})
	n.must(err)
	m, err := New(Config{
		Self: n.id, Txns: txns, Store: n.store, Queues: queues, Outboxes: outboxes, Cluster: s, Failover: s, Settings: s, Metrics: registry, Logger: log,
	})
	n.must(err)
	queues.SetGroups(m)
	outboxes.SetGroups(m)
	n.Manager = m
}

func (n *node) run() {
	m, outboxes, queues := n.Manager, n.cfg.Outboxes, n.cfg.Queues
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { m.Run(ctx) })
	running.Go(func() { outboxes.Run(ctx) })
	n.stop = sync.OnceFunc(func() {
		cancel()
		running.Wait()
		queues.Close()
	})
}

// crash keeps only the store.
func (n *node) crash() {
	n.set(func(c *conditions) { c.isCutOff = true })
	n.stop()
	rest()
}

// restart leaves the stored jobs held. The node has its links before it runs, so no result depends on which comes first.
func (n *node) restart() {
	n.crash()
	n.open()
	n.set(func(c *conditions) { c.isCutOff = false })
	n.run()
	rest()
}

func (n *node) releaseHeld() {
	_, edition, _ := n.ListSegments()
	n.Release(edition)
	rest()
}

// adopt makes n dispatch the jobs of a node that has crashed.
func (n *node) adopt(down *node) {
	n.must(n.AdoptReplica(down.id, down.store, isTrusted(true), func() bool { return true }))
	rest()
}

// change runs fn under the lock, and tells all nodes.
func (c *testCluster) change(fn func()) {
	c.mu.Lock()
	fn()
	c.mu.Unlock()
	for _, n := range c.nodes {
		n.Wake()
		n.cfg.Outboxes.Wake()
	}
	rest()
}

func (n *node) set(fn func(*conditions)) {
	n.c.change(func() {
		fn(&n.conditions)
		for _, other := range n.c.nodes {
			other.OnLink()
		}
	})
}

// declare fills in workKey and the default overflow.
func (c *testCluster) declare(d groupinfo.Declaration) {
	if d.Key == (Key{}) {
		d.Key = workKey
	}
	if d.Overflow == "" {
		d.Overflow = groupinfo.Refuse
	}
	c.change(func() {
		if c.rosters[d.Key] == nil {
			c.rosters[d.Key] = &testRoster{c: c}
		}
		c.rosters[d.Key].declaration = &d
	})
}

func (c *testCluster) undeclare() { c.change(func() { c.rosters[workKey].declaration = nil }) }

// awaitTicks lets each node tick at least n times.
func awaitTicks(n int) {
	time.Sleep(time.Duration(n) * tickInterval)
	rest()
}

func locked[T any](c *testCluster, read func() T) T {
	c.mu.Lock()
	defer c.mu.Unlock()
	return read()
}

type testRoster struct {
	c           *testCluster
	declaration *groupinfo.Declaration
	members     []dispatch.Member
	changes     []dispatch.Change
}

func (r *testRoster) apply(change dispatch.Change) {
	r.changes = append(r.changes, change)
	r.members = slices.DeleteFunc(r.members, func(m dispatch.Member) bool { return m.ClientID == change.ClientID })
	if !change.HasLeft {
		r.members = append(r.members, change.Member)
	}
}

func (r *testRoster) Version() uint64 {
	return locked(r.c, func() uint64 { return uint64(len(r.changes)) })
}

func (r *testRoster) Members() []dispatch.Member {
	return locked(r.c, func() []dispatch.Member { return slices.Clone(r.members) })
}

func (r *testRoster) ChangesSince(version uint64) ([]dispatch.Change, bool) {
	return locked(r.c, func() []dispatch.Change { return slices.Clone(r.changes[version:]) }), true
}

func (r *testRoster) Declaration() *groupinfo.Declaration {
	return locked(r.c, func() *groupinfo.Declaration { return r.declaration })
}

// link delivers frames in order.
type link struct {
	// last is closed when the latest frame has been delivered.
	last chan struct{}
}

func (c *testCluster) send(from, to message.NodeID, deliver func(receiver *node)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	previous, next, receiver := c.links[[2]message.NodeID{from, to}], &link{last: make(chan struct{})}, c.nodes[to-1]
	c.links[[2]message.NodeID{from, to}] = next
	go func() {
		defer close(next.last)
		if previous != nil {
			<-previous.last
		}
		deliver(receiver)
	}()
}

// delayLink stops the frames in one direction.
func (c *testCluster) delayLink(from, to *node) (resume func()) {
	resumed := make(chan struct{})
	c.send(from.id, to.id, func(*node) { <-resumed })
	return func() {
		close(resumed)
		pause()
	}
}

// surroundings implements the interfaces of one node's Manager and outboxes.
type surroundings struct {
	outbox.Readers // unused
	standalone
	n *node
	c *testCluster
}

func (s surroundings) MayHaveAccepted(message.SessionID) bool { return s.own().doubtsResent }

func (s surroundings) own() conditions {
	return locked(s.c, func() conditions { return s.n.conditions })
}

func (s surroundings) GroupSettings() Settings        { return s.own().Settings }
func (s surroundings) QueueOptions() queue.Options    { return s.own().queues }
func (s surroundings) IsOnlineOnly(topic string) bool { return topic == s.own().onlineOnlyTopic }
func (s surroundings) KnowsAllMembers() bool          { return !s.own().mayLackMembers }
func (s surroundings) HasCurrentView() bool           { return !s.own().hasStaleView }
func (surroundings) ClusterID() message.ClusterID     { return 1 }
func (surroundings) CountDispatch(message.NodeID)     {}

func (surroundings) IsLastNode() bool { return false }

func (s surroundings) ListPeers() (list []Peer) {
	for _, id := range s.ListNodes() {
		switch {
		case id == s.n.id:
		case s.CanDispatchTo(id):
			list = append(list, Peer{Node: id, State: Linked})
		case locked(s.c, func() bool { return s.c.nodes[id-1].conditions.isAwaited }):
			list = append(list, Peer{Node: id, State: Awaited, Name: id.String()})
		default:
			list = append(list, Peer{Node: id, State: GivenUp, Name: id.String(), IsReleased: true})
		}
	}
	return list
}

func (s surroundings) ListNodes() (ids []message.NodeID) {
	for _, n := range locked(s.c, func() []*node { return s.c.nodes }) {
		ids = append(ids, n.id)
	}
	return ids
}

func (s surroundings) FindRoster(k Key) Roster {
	return locked(s.c, func() Roster {
		if r := s.c.rosters[k]; r != nil && (r.declaration != nil || len(r.members) > 0) {
			return r
		}
		return nil
	})
}

func (s surroundings) EachRoster(yield func(Key, Roster) bool) {
	for k, r := range locked(s.c, func() map[Key]*testRoster { return maps.Clone(s.c.rosters) }) {
		if !yield(k, r) {
			return
		}
	}
}

// CanDispatchTo is false for the node itself, which has no link.
func (s surroundings) CanDispatchTo(id message.NodeID) bool {
	return locked(s.c, func() bool { return id != s.n.id && !s.n.conditions.isCutOff && !s.c.nodes[id-1].conditions.isCutOff })
}

func (s surroundings) SendNotes(to message.NodeID, notes []byte, _ wake.Waker, onLost func()) bool {
	if !s.CanDispatchTo(to) {
		return false
	}
	isLost := s.own().losesNotes
	s.c.noteBytes.Add(int64(len(notes)))
	s.c.send(s.n.id, to, func(receiver *node) {
		if isLost {
			onLost()
		} else if err := receiver.ReceiveNotes(s.n.id, notes, wake.Waker{}); err != nil {
			s.c.t.Errorf("node %d cannot read the notes of node %d: %v", to, s.n.id, err)
		}
	})
	return true
}

func (s surroundings) Locate(t outbox.Target) (message.NodeID, bool) {
	id := t.Node
	if t.Kind == outbox.ToSession {
		id = locked(s.c, func() message.NodeID { return s.c.owners[t.Session.ClientID] })
	}
	return id, id == s.n.id || id != 0 && s.CanDispatchTo(id)
}

func (s surroundings) HasEnded(t outbox.Target, _ msgstore.Address) bool {
	id, _ := s.Locate(t)
	return id == 0 || locked(s.c, func() bool { return s.c.nodes[id-1].conditions.isRemoved })
}

func (s surroundings) SendOffer(to message.NodeID, sent *outbox.Offer, _ wake.Waker, p *outbox.Parcel) bool {
	var o outbox.Offer
	if err := o.Decode(sent.AppendHeader(nil), sent.Message); err != nil {
		s.c.t.Error(err)
	}
	own := s.own()
	s.c.send(s.n.id, to, func(receiver *node) {
		if own.losesOffers {
			return
		}
		answer := outbox.Accepted
		if receiver.cfg.Txns.DoAndWait(context.Background(), func(tx *txn.Tx) error { return receiver.receiveOffer(tx, s.n.id, &o) }) != nil {
			answer = outbox.Refused
		}
		if !own.losesAnswers {
			s.c.send(to, s.n.id, func(*node) { p.Answer(answer, wake.Waker{}) })
		}
	})
	return true
}

func (n *node) receiveOffer(tx *txn.Tx, from message.NodeID, o *outbox.Offer) error {
	e := &o.Entries[0] // jobs travel alone
	tx.Issuer().Observe(e.Ticket.Time)
	if o.Kind == outbox.ToGroups {
		return n.Receive(tx, from, &msgstore.Stored{Message: o.Message, Entry: e.Entry})
	}
	d := queue.DeliveryOf(o.Message, &e.Entry)
	d.Ticket, d.Follows = e.Ticket, e.Follows
	if err := n.EnqueueJob(tx, from, message.SessionID{ClientID: e.To.ClientID}, &d); !errors.Is(err, queue.ErrRepeated) {
		return err
	}
	return nil
}

// logRecorder keeps the messages of a log.
type logRecorder struct {
	slog.Handler
	mu       sync.Mutex
	messages []string
}

func (*logRecorder) Enabled(context.Context, slog.Level) bool { return true }

func (l *logRecorder) Handle(_ context.Context, r slog.Record) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.messages = append(l.messages, r.Message)
	return nil
}

func (l *logRecorder) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.messages)
}

// pause lets batches and frames finish, but is too short for a tick to repair a missed step.
func pause() {
	time.Sleep(10 * time.Millisecond)
	synctest.Wait()
}

func isTrusted(is bool) func() bool { return func() bool { return is } }

func sumJobs(jobs map[Key]int64) (sum int) {
	for _, n := range jobs {
		sum += int(n)
	}
	return sum
}
