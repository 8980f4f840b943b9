// Package gaps tells the queues of this node when an older message may still be in an outbox of some node.
//
// The messages that one node has accepted for a session arrive in order. A message can therefore overtake another one only if its
// publisher has changed nodes. For example, a client publishes m1 on node A, reconnects to node B, and publishes m2. The subscriber is on
// B, so m2 is in its queue at once, while m1 may still be in the outbox of A.
//
// The end of the connection on A therefore opens the ticket.Gap of A on every node, and m2 waits. B then flushes A: it asks A, or the
// holder of its replica, to offer all its entries and to answer afterwards. The answer closes the gap, and the queue sends m1 and m2.
// See "The order in a session" in ../../engine/DESIGN.md.
package gaps

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/cluster/failover"
	"github.com/mqadmin/mqadmin/internal/cluster/handover"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/engine/waits"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// StandIns send the outboxes in the replicas that this node holds. Implemented by standin.Service.
type StandIns interface {
	// FlushReplica is outbox.Manager.FlushTo for the replica of a member. The code NotFound means that it is not usable, or would need a
	// takeover that is not allowed.
	FlushReplica(ctx context.Context, node, owner message.NodeID, mayTakeOver bool) (isComplete bool, err error)
	// FlushRemoved does the same for the open replicas of removed nodes.
	FlushRemoved(ctx context.Context, owner message.NodeID) error
}

// Config holds the dependencies of a Tracker.
type Config struct {
	*local.Node
	Txns     *txn.Manager
	Queues   *queue.Manager
	Outboxes *outbox.Manager
	Failover *failover.Failover
	StandIns StandIns
}

// Tracker has the gaps of all data nodes, including this one. Its methods may be called from any goroutine.
type Tracker struct {
	cfg Config
	// anyOpen is true if the gap of some node is open. Queues read it for each message, without taking mu.
	anyOpen atomic.Bool

	mu    sync.Mutex // guards nodes and their fields; no other lock is taken under it
	nodes map[message.NodeID]*upstream
}

// upstream is a node that offers entries to this one. One flusher runs for it while its gap is open.
type upstream struct {
	gap ticket.Gap
	// waiting has the sessions with an early message that waits for this node. waitingSince is when the first one began to wait.
	waiting      map[message.SessionID]struct{}
	waitingSince time.Time
	// urged ends the pause before the next flush.
	urged chan struct{}
	// isSkipped says that the last flush was given up, and counted. Further attempts then fail at once instead of after handover.MaxStall.
	isSkipped bool
	// isWhole says that the last flush has brought all entries.
	isWhole bool
}

// New returns a Tracker without open gaps.
func New(cfg Config) *Tracker { return &Tracker{cfg: cfg, nodes: map[message.NodeID]*upstream{}} }

// OnSessionChanged opens the gap of a node on which a connection has ended. It does not block.
func (t *Tracker) OnSessionChanged(index uint64, e state.SessionChanged) {
	if e.Old == nil || !e.Old.IsConnected() {
		return
	}
	if e.New == nil || !e.New.IsConnected() || e.New.Owner != e.Old.Owner {
		t.openGap(e.Old.Owner, max(index, 1))
	}
}

// OnLink opens the gap of a node whose link has changed, because this node may learn late which connections have ended there.
func (t *Tracker) OnLink(node message.NodeID) {
	t.openGap(node, t.cfg.Meta.Applied()+1)
	t.urge(node)
}

// OpenAll is for a node that has missed events, because it has just started or its view was replaced.
func (t *Tracker) OpenAll() {
	for _, m := range t.cfg.Meta.DataNodes() {
		t.openGap(m.ID, 1)
	}
}

// OnArrival flushes all nodes for a queue that has come from another node, because this node does not know which gaps were open there.
func (t *Tracker) OnArrival(q *queue.Queue) {
	q.SetArrival(t.advanceClock())
	t.flushAll()
}

func (t *Tracker) flushAll() {
	for _, m := range t.cfg.Meta.DataNodes() {
		t.openGap(m.ID, ticket.NoConnection)
		t.urge(m.ID)
	}
}

// advanceClock returns a time that is later than all known tickets, and than all its earlier results.
func (t *Tracker) advanceClock() ticket.Time { return t.cfg.Txns.Observe(t.cfg.Txns.Observe(0) + 1) }

func (t *Tracker) openGap(node message.NodeID, connection uint64) {
	t.mu.Lock()
	u := t.nodes[node]
	if u == nil {
		u = &upstream{waiting: map[message.SessionID]struct{}{}, urged: make(chan struct{}, 1)}
		t.nodes[node] = u
	}
	wasOpen := u.gap.IsOpen()
	u.gap.Open(connection)
	t.anyOpen.Store(true)
	t.mu.Unlock()
	if !wasOpen {
		t.cfg.Go((&flusher{Tracker: t, node: node, upstream: u}).run)
	}
}

func (t *Tracker) urge(node message.NodeID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	latch.Signal(t.nodes[node].urged)
}

// HasGaps implements queue.Upstream.
func (t *Tracker) HasGaps() bool { return t.anyOpen.Load() }

// FindAwaited is queue.Upstream.FindAwaited for the entries in outboxes.
func (t *Tracker) FindAwaited(c queue.Candidate) (awaited message.NodeID) {
	if !t.HasGaps() {
		return 0
	}
	connection := t.findConnection(c.Message)
	t.mu.Lock()
	defer t.mu.Unlock()
	for node, u := range t.nodes {
		if node == c.Message.ID.Origin || !u.gap.Holds(c.Issued, connection, c.Arrived) {
			continue
		}
		if len(u.waiting) == 0 {
			u.waitingSince = time.Now()
			latch.Signal(u.urged)
		}
		u.waiting[c.Session], awaited = struct{}{}, node
	}
	return awaited
}

// findConnection returns the number of the connection that has published a message, or a higher one.
func (t *Tracker) findConnection(m *message.Message) uint64 {
	if m.Publisher == "" { // the broker's own messages have no order across nodes
		return 0
	}
	s, ok := t.cfg.Meta.Session(message.SessionID{Mountpoint: m.Mountpoint, ClientID: m.Publisher})
	if !ok || s.Owner != m.ID.Origin {
		return ticket.UnknownConnection
	}
	return s.Epoch.Index
}

const (
	flushPoll  = 5 * time.Millisecond
	returnPoll = time.Second
)

// FlushSession has all nodes offer their entries for a session of this node. It returns false if a node may still have some.
func (t *Tracker) FlushSession(ctx context.Context, id message.SessionID) (isWhole bool) {
	now := t.advanceClock()
	t.flushAll()
	next := queue.Candidate{Session: id, Message: &message.Message{}, Issued: now, Arrived: now}
	if !cadence.Await(ctx, flushPoll, func() bool { return t.FindAwaited(next) == 0 }) {
		return false
	}
	members := t.cfg.Meta.DataNodes()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range members {
		if u := t.nodes[m.ID]; u == nil || !u.isWhole {
			return false
		}
	}
	return true
}

// AwaitAllNodes pauses until another FlushSession can succeed. It returns false if ctx ends first.
func (t *Tracker) AwaitAllNodes(ctx context.Context) (areRunning bool) {
	isDown := func(m *state.Member) bool { return !t.cfg.IsRunning(m.ID) }
	return cadence.Pause(ctx, returnPoll) && cadence.Await(ctx, returnPoll, func() bool { return !slices.ContainsFunc(t.cfg.Meta.DataNodes(), isDown) })
}

// maxWait is the longest wait for a node that makes no progress. A flush may have begun just before the first message waited, and only the
// next one counts against handover.MaxStall.
const maxWait = 2 * handover.MaxStall

// AddWaits adds the sessions whose early messages have waited for longer than waits.Brief.
func (t *Tracker) AddWaits(list *waits.List) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for node, u := range t.nodes {
		if time.Since(u.waitingSince) >= waits.Brief {
			list.Add(waits.Wait{Kind: waits.MessageOrder, For: node, Count: int64(len(u.waiting)), Until: u.waitingSince.Add(maxWait)})
		}
	}
}
