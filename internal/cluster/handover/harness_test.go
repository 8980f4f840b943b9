package handover

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var sid = message.SessionID{ClientID: "mover"}

// world has the nodes 1 to 4 with one session. Queues and stores are real; the metadata and the
// links are in memory, and all nodes apply a change at once.
type world struct {
	t        *testing.T
	nodes    map[message.NodeID]*node
	replicas map[message.NodeID]state.Replica

	mu      sync.Mutex // guards the fields below
	index   uint64
	session *state.Session // never changed, only replaced
	members []*state.Member
	down    map[message.NodeID]bool

	changes latch.Changes
}

// node is a node of a world. It implements the interfaces in Config.
type node struct {
	*world
	id            message.NodeID
	store         *msgstore.Store
	queues        *queue.Manager
	receiver      *Receiver
	sender        *Sender
	timeout       time.Duration
	metrics       *metrics.Registry
	isProvisional atomic.Bool
	formerTickets ticket.Set
	sentBytes     atomic.Int64 // in answers to ReadQueue
	// missesDeletion makes DeleteQueue fail, and cannotRead ReadQueue.
	missesDeletion, cannotRead atomic.Bool
	// onOpen is called once, before the next queue is opened, onHandOver before the next page is handed over.
	onOpen, onHandOver atomic.Pointer[func()]
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, nodes: map[message.NodeID]*node{}, down: map[message.NodeID]bool{}, index: 10}
	ctx, cancel := context.WithCancel(context.Background())
	var wg tasks
	for id := range message.NodeID(4) {
		n := &node{world: w, id: id + 1, timeout: 5 * time.Second}
		w.nodes[n.id] = n
		w.members = append(w.members, &state.Member{ID: n.id, Name: fmt.Sprintf("n%d", n.id)})
		store, err := msgstore.Open(msgstore.Config{Dir: "s", FS: vfs.NewMem(), MinFreeBytes: -1})
		if err != nil {
			t.Fatal(err)
		}
		n.store, n.metrics = store, metrics.New()
		txns := txn.New(store)
		outboxes, err := outbox.New(outbox.Config{Txns: txns, Store: store, Metrics: n.metrics})
		if err != nil {
			t.Fatal(err)
		}
		if n.queues, err = queue.New(queue.Config{Store: store, Txns: txns, Metrics: n.metrics}); err != nil {
			t.Fatal(err)
		}
		n.queues.Start()
		cfg := Config{
			Self: n.id, Queues: n.queues, Txns: txns, Outboxes: outboxes, StandIns: noStandIns{}, Metadata: n,
			Nodes: n, Failover: n, Gaps: n, Groups: n, Settings: n, Tasks: &wg, Ending: new(EndingSessions), PageEntries: 2,
			Metrics: n.metrics, Logger: slog.New(slog.DiscardHandler),
		}
		n.receiver, n.sender = NewReceiver(ctx, cfg), NewSender(cfg)
		t.Cleanup(func() {
			n.queues.Close()
			if err := store.Close(); err != nil {
				t.Error(err)
			}
		})
	}
	t.Cleanup(func() {
		cancel()
		wg.Wait()
	})
	return w
}

func unlimited() queue.Options { return queue.Options{MaxOnline: -1, MaxOffline: -1} }

// register makes a node the owner of the session, as the metadata do.
func (w *world) register(owner *node) state.Registration {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.index++
	s := &state.Session{ID: sid, Owner: owner.id, Epoch: message.Epoch{Cluster: 1, Index: w.index}, Since: w.index, Durable: true, Expiry: message.NeverExpires}
	s.Stamp.Time = w.index
	if old := w.session; old != nil {
		s.Present, s.Previous, s.UpperHalf, s.Forgotten, s.Sources = true, old.Owner, old.UpperHalf, old.Forgotten, old.Sources
		if old.Owner != s.Owner {
			s.Sources = append(slices.Clip(old.Sources), state.Source{
				Node: old.Owner, Epoch: old.Epoch, Since: old.Since, UntilStamp: s.Stamp.Time, UpperHalf: old.UpperHalf,
			})
		}
	}
	w.session = s
	return state.Registration{Session: *s, Index: w.index}
}

// change replaces the session by a changed copy.
func (w *world) change(fn func(*state.Session)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := *w.session
	fn(&s)
	w.session = &s
}

func (w *world) setDown(n *node, down bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.down[n.id] = down
}

func (w *world) Session(message.SessionID) (*state.Session, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.session, w.session != nil
}

func (w *world) Sessions(fn func(*state.Session) bool) {
	if s, ok := w.Session(sid); ok {
		fn(s)
	}
}

func (w *world) Member(id message.NodeID) (*state.Member, bool) {
	for _, m := range w.Members() {
		if m.ID == id {
			return m, true
		}
	}
	return nil, false
}

func (w *world) IsMember(id message.NodeID) bool {
	_, ok := w.Member(id)
	return ok
}

func (w *world) NameOf(id message.NodeID) string {
	if member, ok := w.Member(id); ok {
		return member.Name
	}
	return id.String()
}

func (w *world) Changes() *latch.Changes { return &w.changes }

func (w *world) Replicas() []state.Replica {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Collect(maps.Values(w.replicas))
}

func (w *world) Members() []*state.Member { return w.members }

func (w *world) WaitApplied(context.Context, uint64) error { return nil }
func (w *world) WaitVisible(context.Context, uint64) error { return nil }

func (w *world) RemoveSource(_ context.Context, _ message.SessionID, src state.Source) (uint64, error) {
	w.change(func(s *state.Session) {
		s.Sources = slices.DeleteFunc(slices.Clone(s.Sources), func(o state.Source) bool { return o == src })
	})
	return 0, nil
}

func (w *world) SetHalf(_ context.Context, _ message.SessionID, _ message.Epoch, upper, forgotten bool) (uint64, error) {
	w.change(func(s *state.Session) {
		if s.UpperHalf = upper; forgotten {
			s.Forgotten = s.Since
		}
	})
	return 0, nil
}

var errDown = errors.New("the node is down")

func (n *node) IsUp(to message.NodeID) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return !n.down[to]
}

func (n *node) HasAddress(to message.NodeID) bool                   { return n.IsUp(to) }
func (*node) AwaitSteady(context.Context, message.NodeID) Situation { return Situation{} }
func (*node) HadSplitBrain(message.SessionID) bool                  { return false }
func (*node) MayHaveSources() bool                                  { return false }
func (n *node) IsProvisional() bool                                 { return n.isProvisional.Load() }
func (n *node) FormerTickets(message.SessionID) ticket.Set          { return n.formerTickets }
func (*node) QueueOptions() queue.Options                           { return unlimited() }
func (n *node) EnqueueTimeout() time.Duration                       { return n.timeout }

func (*node) IsAccounted(message.NodeID) bool     { return true }
func (n *node) IsExpected(to message.NodeID) bool { return n.IsUp(to) }
func (*node) CountYield(message.NodeID)           {}
func (*node) OnArrival(*queue.Queue)              {}

type tasks struct{ sync.WaitGroup }

func (t *tasks) AddTask(fn func()) { t.Go(fn) }

// calls are those of one node to another.
type calls struct {
	clusterpb.TransferServiceClient
	from, to *node
}

func (n *node) TransferClient(to message.NodeID) clusterpb.TransferServiceClient {
	return calls{from: n, to: n.nodes[to]}
}

// Subscriptions is called while a new queue is being opened.
func (n *node) Subscriptions(message.SessionID) []message.Subscription {
	if fn := n.onOpen.Swap(nil); fn != nil {
		(*fn)()
	}
	return nil
}

func (c calls) ReadQueue(ctx context.Context, req *clusterpb.ReadQueueRequest, _ ...grpc.CallOption) (*clusterpb.ReadQueueResponse, error) {
	if !c.from.IsUp(c.to.id) || c.to.cannotRead.Load() {
		return nil, errDown
	}
	if fn := c.to.onHandOver.Swap(nil); fn != nil {
		(*fn)()
	}
	isTheirs, err := c.to.sender.CheckClaim(ctx, c.from.id, req.GetClaim())
	if err != nil {
		return nil, err
	}
	resp, err := c.to.sender.ReadQueue(ctx, req, isTheirs)
	c.to.sentBytes.Add(int64(proto.Size(resp)))
	return resp, err
}

func (c calls) DeleteQueue(ctx context.Context, req *clusterpb.DeleteQueueRequest, _ ...grpc.CallOption) (*clusterpb.DeleteQueueResponse, error) {
	if c.to.missesDeletion.Load() {
		return nil, errDown
	}
	isTheirs, err := c.to.sender.CheckClaim(ctx, c.from.id, req.GetClaim())
	if err != nil {
		return nil, err
	}
	return nil, c.to.sender.DeleteQueue(ctx, req, isTheirs)
}

type noStandIns struct{}

func (noStandIns) ReadQueue(context.Context, message.NodeID, *clusterpb.ReadQueueRequest) (*clusterpb.ReadQueueResponse, error) {
	return nil, errNoReplica
}

func openRequest() queue.OpenRequest {
	return queue.OpenRequest{ID: sid, Durable: true, Expiry: message.NeverExpires, Options: unlimited()}
}

// connect registers a client on the node, fetches its messages and attaches it to its queue.
func (n *node) connect() (Result, *queue.Attachment, *client) {
	n.t.Helper()
	defer n.receiver.BeginRegistration(sid)()
	reg := n.register(n)
	if reg.Previous != 0 && reg.Previous != n.id {
		n.receiver.Expect(sid)
	}
	got, err := n.receiver.Open(n.t.Context(), openRequest(), reg)
	if err != nil {
		n.t.Fatal(err)
	}
	c := &client{woken: make(chan struct{}, 1)}
	a, err := got.Queue.Attach(c)
	if err != nil {
		n.t.Fatal(err)
	}
	return got, a, c
}

// deliver delivers messages with the given payloads, of QoS 2, to the session on this node.
func (n *node) deliver(payloads ...string) {
	n.t.Helper()
	for _, p := range payloads {
		n.mu.Lock()
		n.index++
		m := &message.Message{ID: message.ID{Origin: 9, Sequence: n.index}, Topic: "t", Payload: []byte(p), QoS: 2}
		n.mu.Unlock()
		done := make(chan error, 1)
		n.queues.Deliver(sid, queue.Delivery{Message: m, QoS: 2}, func(err error) { done <- err })
		if err := <-done; err != nil {
			n.t.Fatalf("delivering %s: %v", p, err)
		}
	}
}

// client is the consumer of a queue.
type client struct {
	lastID uint16 // packet identifier of the last message
	woken  chan struct{}
	closed atomic.Bool
}

func (c *client) Wake() {
	select {
	case c.woken <- struct{}{}:
	default:
	}
}

func (c *client) Close(packet.Reason) { c.closed.Store(true) }

// receive returns the payloads of the next n messages, and acknowledges none.
func (c *client) receive(t *testing.T, a *queue.Attachment, n int) (got []string) {
	t.Helper()
	limit := time.After(10 * time.Second)
	for len(got) < n {
		out := a.Pull(nil, n-len(got))
		for _, o := range out {
			got, c.lastID = append(got, string(o.Message.Payload)), o.PacketID
		}
		if len(out) > 0 {
			continue
		}
		select {
		case <-c.woken:
		case <-limit:
			t.Fatalf("received %q, want %d messages", got, n)
		}
	}
	return got
}

// complete is the state of a session without a transfer.
const complete transferState = -1

// await polls until the session is in a state on the node.
func (n *node) await(want transferState) {
	n.t.Helper()
	poll.UntilNil(n.t, "the state of the transfer", func() error {
		if got := n.state(); got != want {
			return fmt.Errorf("got %v, want %v", got, want)
		}
		return nil
	})
}

func (n *node) state() transferState {
	n.receiver.mu.Lock()
	defer n.receiver.mu.Unlock()
	if t := n.receiver.transfers[sid]; t != nil {
		return t.state
	}
	return complete
}

// Replica reports only the records that a test has set. Package simulation tests moves from replicas.
func (w *world) Replica(node message.NodeID) (state.Replica, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	r, ok := w.replicas[node]
	return r, ok
}

func (*world) CopySource(context.Context, message.SessionID, message.Epoch, state.CopiedQueue) error {
	return errors.ErrUnsupported
}
