package router

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/test/deliverytest"
	"github.com/mqadmin/mqadmin/internal/test/storetest"
)

type fakeCluster struct{ links *fakeLinks }

func (fakeCluster) HasCurrentView() bool                     { return true }
func (c fakeCluster) AcceptsOffers() bool                    { return !c.links.isStarting.Load() }
func (fakeCluster) KnowsAllMembers() bool                    { return true }
func (fakeCluster) MustHoldResent(message.SessionID) bool    { return false }
func (c fakeCluster) CanDispatchTo(node message.NodeID) bool { return c.links.IsUp(node) }

func unlimited() queue.Options { return queue.Options{MaxOnline: -1, MaxOffline: -1} }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// openEngine creates the router with its queues, outboxes and groups.
func (w *world) openEngine(cfg Config) {
	store, replica := storetest.Open(w.t)
	w.replica, cfg.Txns = replica, txn.New(store)
	queues, err := queue.New(queue.Config{Store: store, Txns: cfg.Txns, Losses: cfg.Losses, Metrics: cfg.Metrics})
	must(w.t, err)
	w.t.Cleanup(queues.Close)
	cfg.Queues = queues
	w.Router = New(cfg)
	deliverytest.Attach(w.t, w.Router, store, group.Config{
		Self: cfg.Self, Txns: cfg.Txns, Queues: queues, Losses: cfg.Losses, Metrics: cfg.Metrics, Logger: cfg.Logger,
	})
}

type silentClient struct{}

func (silentClient) Wake()               {}
func (silentClient) Close(packet.Reason) {}

func attach(t testing.TB, queues *queue.Manager, r queue.OpenRequest, c queue.Consumer) *queue.Attachment {
	q, err := queues.Open(r)
	must(t, err)
	a, err := q.Attach(c)
	must(t, err)
	return a
}

// connect gives a session a queue and a client, unless it has them.
func (w *world) connect(id message.SessionID, isDurable bool) {
	if !w.cfg.Queues.HasQueue(id) {
		w.clients[id] = attach(w.t, w.cfg.Queues, queue.OpenRequest{ID: id, Durable: isDurable, Options: unlimited()}, silentClient{})
	}
}

// setRoom sets max_online_messages for a client.
func (w *world) setRoom(client string, n int) {
	id := clientID(client)
	w.clients[id] = attach(w.t, w.cfg.Queues, queue.OpenRequest{ID: id, Options: queue.Options{MaxOnline: n}}, silentClient{})
}

// received returns the packets of each client since forget.
func (w *world) received() map[string][]queue.Out {
	for id, a := range w.clients {
		for _, out := range a.Pull(nil, math.MaxInt) {
			if !out.Pubrel {
				w.got[id.ClientID] = append(w.got[id.ClientID], out)
			}
			must(w.t, answerJob(a, out))
		}
	}
	return w.got
}

// answerJob acknowledges only jobs, because a new member gets one at a time.
func answerJob(a *queue.Attachment, out queue.Out) error {
	switch {
	case out.Pubrel:
		return a.Pubcomp(out.PacketID)
	case !out.IsJob || out.QoS == 0:
		return nil
	case out.QoS == 1:
		return a.Puback(out.PacketID)
	}
	return a.Pubrec(out.PacketID, packet.Success)
}

func (w *world) names() []string { return slices.Sorted(maps.Keys(w.received())) }

func (w *world) forget() {
	clear(w.received())
	w.links.sent = nil
}

func (w *world) metric(name string) int {
	samples := w.cfg.Metrics.Samples()
	return int(samples[slices.IndexFunc(samples, func(s metrics.Sample) bool { return s.Name == name })].Value)
}

// putDurable adds or replaces a durable session that subscribes to "t".
func (w *world) putDurable(client string, s state.Session) {
	s.ID, s.Durable = clientID(client), true
	subs := []message.Subscription{{Filter: "t", QoS: 2}}
	w.meta.mu.Lock()
	w.meta.sessions[s.ID], w.meta.subs[s.ID] = &s, subs
	w.meta.mu.Unlock()
	w.Apply(w.meta.Applied(), []state.Event{state.SessionChanged{New: &s}, state.SubscriptionsChanged{Session: s.ID, Added: subs}})
}

func (w *world) countLosses() uint64 { return w.cfg.Losses.Total(time.Hour).Total.Sum() }

type envelope struct {
	peer.Envelope
	reply peer.Reply
}

func (f *fakeLinks) SendEnvelope(_ message.NodeID, e peer.Envelope, reply peer.Reply) error {
	e.Waker = wake.Waker{}
	select {
	case f.envelopes <- envelope{e, reply}:
		return nil
	default:
		return peer.ErrBufferFull
	}
}

// pair has two running nodes. Each has its own metadata.
type pair struct {
	here, there *world
	// losesAnswer drops the answer to the next offer.
	losesAnswer atomic.Bool
}

func withPair(t *testing.T, test func(*testing.T, *pair)) {
	synctest.Test(t, func(t *testing.T) {
		p := &pair{here: newWorld(t, nil), there: newWorld(t, func(c *testConfig) { c.Self = other })}
		linkRouters(p.here, p.there)
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		p.here.links.envelopes, p.there.links.envelopes = make(chan envelope, 100), make(chan envelope, 100)
		for from, to := range map[*world]*world{p.here: p.there, p.there: p.here} {
			running.Go(func() { from.outboxes.Run(t.Context()) })
			running.Go(func() { from.groups.Run(t.Context()) })
			running.Go(func() { p.carryEnvelopes(t.Context(), from, to) })
		}
		synctest.Wait()
		test(t, p)
	})
}

func (p *pair) carryEnvelopes(ctx context.Context, from, to *world) {
	for {
		select {
		case <-ctx.Done():
			return
		case e := <-from.links.envelopes:
			done := func(code peer.Code) {
				var err error
				if e.Message != nil && p.losesAnswer.Swap(false) {
					err = peer.ErrUnknownOutcome
				}
				e.reply.Answer(code, err, wake.Waker{})
			}
			received := peer.ReceivedEnvelope{Header: e.Header, Message: e.Message, Done: done}
			to.ReceiveEnvelopes(peer.Identity{Node: from.cfg.Self}, []peer.ReceivedEnvelope{received}, wake.Waker{})
		}
	}
}

func (p *pair) setDown(isDown bool) {
	p.here.links.mu.Lock()
	defer p.here.links.mu.Unlock()
	p.here.links.down[other] = isDown
	p.here.groups.OnLink()
}

// connectDurable makes a node the owner of a session that subscribes to "t".
func (p *pair) connectDurable(client string, owner *world) {
	owner.connect(clientID(client), true)
	p.here.putDurable(client, state.Session{Owner: owner.cfg.Self})
	p.there.putDurable(client, state.Session{Owner: owner.cfg.Self})
}

// send publishes a QoS 2 message to "t", and returns when nothing more happens without a timer.
func (w *world) send(n uint64, o session.PublishOptions) <-chan session.PublishResult {
	done := make(chan session.PublishResult, 1)
	w.Publish(&message.Message{ID: message.ID{Origin: self, Sequence: n}, Topic: "t", QoS: 2}, o, func(r session.PublishResult) { done <- r })
	synctest.Wait()
	return done
}

// expect waits for all retries, and compares the numbers of the messages that a client has received.
func (w *world) expect(client string, want ...uint64) {
	w.t.Helper()
	for range 12 {
		time.Sleep(250 * time.Millisecond)
		synctest.Wait()
		w.received()
	}
	var got []uint64
	for _, p := range w.received()[client] {
		got = append(got, p.Message.ID.Sequence)
	}
	if !slices.Equal(got, want) {
		w.t.Errorf("%s on node %d got %v, want %v", client, w.cfg.Self, got, want)
	}
}
