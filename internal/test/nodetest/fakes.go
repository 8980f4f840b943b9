package nodetest

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/cluster"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/test/storetest"
)

// Sessions implements cluster.Sessions without connections.
type Sessions struct {
	Lingering atomic.Int64 // connections that do not end
	queues    *Queues
	mu        sync.Mutex
	closed    map[message.SessionID]packet.Reason
}

// Disconnect records the reason.
func (f *Sessions) Disconnect(id message.SessionID, o session.DisconnectOptions) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed[id] = o.Reason
	return true
}

// SetEpoch sets the epoch of the queue.
func (f *Sessions) SetEpoch(id message.SessionID, e message.Epoch) {
	f.queues.SetEpoch(id, e)
}

// Reason returns the reason of the last Disconnect of a session.
func (f *Sessions) Reason(id message.SessionID) packet.Reason {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.closed[id]
}

// Each finds no session.
func (f *Sessions) Each(func(session.Info) bool) {}

// Finish returns at once.
func (f *Sessions) Finish(context.Context, session.Scope, packet.Reason, string) {}

// CloseAll returns at once.
func (f *Sessions) CloseAll(context.Context, packet.Reason, string) error { return nil }

// PublishWill drops the will.
func (f *Sessions) PublishWill(_ message.SessionID, _ queue.Will, done func(error)) { done(nil) }

// PausePublishes does nothing.
func (f *Sessions) PausePublishes(bool, bool) {}

// Connections returns Lingering.
func (f *Sessions) Connections() int { return int(f.Lingering.Load()) }

// Queues are real queues in a store in memory. They implement Records.
type Queues struct {
	*queue.Manager
	t            *testing.T
	store        *msgstore.Store
	Replica      *storetest.Replica
	txns         *txn.Manager
	IsUnreadable atomic.Bool
}

func newStoredQueues(t *testing.T) *Queues {
	store, replica := storetest.Open(t)
	q := &Queues{t: t, store: store, Replica: replica, txns: txn.New(store)}
	var err error
	if q.Manager, err = queue.New(queue.Config{Store: store, Txns: q.txns}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(q.Close)
	return q
}

func unlimited() queue.Options { return queue.Options{MaxOnline: -1, MaxOffline: -1} }

// Session fails while IsUnreadable is set.
func (q *Queues) Session(id message.SessionID) (*message.SessionRecord, error) {
	if q.IsUnreadable.Load() {
		return nil, msgstore.ErrUnavailable
	}
	return q.store.Session(id)
}

// Put stores a session with n messages, without registering it.
func (q *Queues) Put(r *message.SessionRecord, n int) {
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
	q.Add(r.ID, n)
}

// Add adds n empty messages to a queue.
func (q *Queues) Add(id message.SessionID, n int) { q.AddOfSize(id, n, 0) }

// AddOfSize adds n messages with payloads of the given size.
func (q *Queues) AddOfSize(id message.SessionID, n, size int) {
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

// Len returns the number of messages in a queue.
func (q *Queues) Len(id message.SessionID) int {
	i, _ := q.Info(id)
	return i.Pending + i.Inflight
}

// fakeRouter has no routes. Package simulation tests the cluster with outboxes and groups that are not empty.
type fakeRouter struct{}

func (fakeRouter) Receive(_ context.Context, _ peer.Identity, _ peer.Frame, done func(peer.Code)) {
	done(peer.CodeAccepted)
}

func (fakeRouter) ReceiveEnvelopes(_ peer.Identity, list []peer.ReceivedEnvelope, _ wake.Waker) {
	for _, e := range list {
		e.Done(peer.CodeAccepted)
	}
}

func (fakeRouter) RemoveClean(message.SessionID)                    {}
func (fakeRouter) AwaitRetained(context.Context)                    {}
func (fakeRouter) RejoinGroups(map[message.SessionID]message.Epoch) {}
func (fakeRouter) AnnounceAgain()                                   {}

type fakeListeners struct{}

func (fakeListeners) Suspend()      {}
func (fakeListeners) Resume() error { return nil }

// late forwards the calls of the metadata store to a Cluster that is created after it.
type late struct {
	mu sync.Mutex
	c  *cluster.Cluster
}

func (l *late) get() *cluster.Cluster {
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

// noReplica is a node that keeps one copy. Package simulation tests nodes with two.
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

type settings struct{ n *Node }

func (s settings) EnqueueTimeout() time.Duration { return time.Duration(s.n.EnqueueTimeout.Load()) }
func (settings) RegistersAlone() bool            { return false }
func (settings) ReassignAfter() time.Duration    { return time.Hour }
func (settings) HasChosenReassignAfter() bool    { return false }
func (settings) QueueOptions() queue.Options     { return unlimited() }

type process struct{ n *Node }

func (p process) OnLeft() { close(p.n.Left) }
func (p process) Stop()   { p.n.IsStopped.Store(true) }

func (process) SaveReplaced(name string, _ *state.View) (string, error) { return name, nil }

// AwaitClosed returns at once, because Disconnect leaves nothing to wait for.
func (f *Sessions) AwaitClosed(context.Context, message.SessionID) error { return nil }
