// Package txn orders all changes to the stored queues of a node. A change is made in memory and added to a batch under one lock, so a
// batch may span any number of queues, and the disk always holds an earlier state of the memory.
//
// For example, a QoS 2 PUBLISH adds the publisher's packet identifier and an entry for each receiver:
//
//	tx := txns.Begin(waker)
//	tx.Batch().PutInbound(...) // and the queues add their entries to the same batch
//	tx.Answer(sendPubrec)      // is called when the batch is durable, or has failed
//	tx.Commit()                // releases the lock, and does not wait for the disk
//
// A crash leaves all of these changes or none. Unlike a transaction of a database, a Tx cannot be rolled back, and later ones see its
// changes before they are durable. So nothing that depends on a change may leave the node before Answer or OnDurable has reported it.
package txn

import (
	"context"
	"iter"
	"math/rand/v2"
	"runtime/pprof"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/steady"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Store writes batches. Implemented by msgstore.Store.
type Store interface {
	NewBatch() *msgstore.Batch
	Submit(b *msgstore.Batch, done func(error)) bool
	AfterCallbacks(fn func())
	Admit() error
	IsCongested() bool
	AwaitRoom()
}

// Done receives the outcome of a request, once and without the lock. w belongs to the calling goroutine.
type Done func(err error, w wake.Waker)

// Manager hands out one transaction at a time. Its methods may be called from any goroutine that is not inside a transaction.
type Manager struct {
	store Store
	clock *steady.Clock

	mu        sync.Mutex // is locked from Begin to Commit, and guards the fields up to willRetry
	issuer    *ticket.Issuer[message.SessionID]
	submitted submitted
	// overdue has the OnDurable functions of batches that the store has answered. After a success they run at once. After a failure they
	// stay, because the store writes a failed batch again before any later one. The next success therefore makes them durable too.
	overdue []func(*Tx)
	// hasFailedBatch says that functions in overdue wait for that success. willRetry says that the timer of scheduleRetry is running.
	hasFailedBatch bool
	willRetry      bool

	refusal    atomic.Pointer[error] // see Refuse
	hasStored  atomic.Bool           // a batch has succeeded
	begun      atomic.Int64
	timerCalls atomic.Int64

	outcomes     outcomes
	onStoredFunc func(error) // bound once, because binding allocates
}

// New returns a Manager with a new run. With a nil store, transactions must not write.
func New(store Store) *Manager { return NewWithClock(store, nil) }

// NewWithClock is New with the clock that measures the expiry and the delays of all entries.
func NewWithClock(store Store, clock *steady.Clock) *Manager {
	m := &Manager{store: store, clock: clock, issuer: ticket.NewIssuer[message.SessionID](ticket.Run(rand.Uint64()>>8 | 1))}
	m.onStoredFunc = m.onStored
	return m
}

// Clock returns the clock of Tx.Time.
func (m *Manager) Clock() *steady.Clock { return m.clock }

// Run identifies this process.
func (m *Manager) Run() ticket.Run { return m.issuer.Run() }

// CountBegun returns the number of transactions so far.
func (m *Manager) CountBegun() int64 { return m.begun.Load() }

// Admit returns the reason why no new message can be stored at present, or nil.
func (m *Manager) Admit() error {
	if err := m.refusal.Load(); err != nil {
		return *err
	}
	if m.store == nil {
		return nil
	}
	return m.store.Admit()
}

// Refuse makes Admit return err until resume is called. A transaction that was admitted before has ended when Refuse returns.
func (m *Manager) Refuse(err error) (resume func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.refusal.Store(&err)
	return func() { m.refusal.Store(nil) }
}

// IsRefusing reports whether Refuse is in force.
func (m *Manager) IsRefusing() bool { return m.refusal.Load() != nil }

// AwaitRoom slows a producer of new messages down to the speed of the disk.
func (m *Manager) AwaitRoom(w wake.Waker) {
	if m.store != nil && m.store.IsCongested() {
		w.BeforeWait()
		m.store.AwaitRoom()
	}
}

// Do runs fn in a transaction.
func (m *Manager) Do(fn func(*Tx)) {
	tx := m.Begin(wake.Waker{})
	defer tx.Commit()
	fn(tx)
}

// DoAndWait runs fn in a transaction. Unless fn fails, it then waits until this and all earlier transactions are durable.
func (m *Manager) DoAndWait(ctx context.Context, fn func(*Tx) error) error {
	done := make(chan error, 1)
	m.Do(func(tx *Tx) {
		if err := fn(tx); err != nil {
			done <- err
			return
		}
		tx.Sync()
		tx.Answer(func(err error, _ wake.Waker) { done <- err })
	})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Flush waits until all earlier transactions are durable.
func (m *Manager) Flush(ctx context.Context) error {
	return m.DoAndWait(ctx, func(*Tx) error { return nil })
}

// ConfirmStore waits until the entries of the previous process count as durable. That process may have crashed after writing its last
// batch to this disk, but not to the replica. The node can still drop such a batch until one of its own has succeeded, so it must not
// send the entries before.
func (m *Manager) ConfirmStore(ctx context.Context) error {
	if m.hasStored.Load() {
		return nil
	}
	return m.Flush(ctx)
}

// Observe makes all further tickets later than a time of another node, and returns the time that this node has reached.
func (m *Manager) Observe(t ticket.Time) ticket.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.issuer.Observe(t)
}

// VisitsPerTx limits the time for which Visit holds the lock.
const VisitsPerTx = 64

// Visit lists items under the lock, calls fn for each in short transactions, and returns their number.
func Visit[T any](m *Manager, items iter.Seq[T], fn func(T, *Tx)) int {
	var list []T
	m.Do(func(*Tx) { list = slices.Collect(items) })
	for part := range slices.Chunk(list, VisitsPerTx) {
		m.Do(func(tx *Tx) {
			for _, item := range part {
				fn(item, tx)
			}
		})
	}
	return len(list)
}

// ProfileLabel marks the samples of a CPU profile that were taken under the lock, because no single function encloses all
// transactions. "go tool pprof -tagfocus txn=locked" shows only those samples. A goroutine that is started under the lock
// inherits the label.
const ProfileLabel = "txn"

var lockedLabels = pprof.WithLabels(context.Background(), pprof.Labels(ProfileLabel, "locked"))

func (m *Manager) lock() {
	m.mu.Lock()
	pprof.SetGoroutineLabels(lockedLabels)
}

func (m *Manager) unlock() {
	pprof.SetGoroutineLabels(context.Background())
	m.mu.Unlock()
}

// AfterFunc is time.AfterFunc for queues, outboxes and groups. It counts the calls, so that tests notice timers that multiply.
func (m *Manager) AfterFunc(wait time.Duration, fn func()) *time.Timer {
	return time.AfterFunc(wait, func() {
		m.timerCalls.Add(1)
		fn()
	})
}

// CountTimerCalls returns the number of functions that AfterFunc has called.
func (m *Manager) CountTimerCalls() int64 { return m.timerCalls.Load() }

// Alarm runs a function in a later transaction. It has one timer however often it is set, so its callbacks cannot multiply. The zero
// value is not set. An Alarm is guarded by the transaction lock, and must not be copied.
type Alarm struct {
	timer *time.Timer // nil unless the alarm is set
	due   time.Time
}

// Set has fn called after wait. It does nothing if the alarm is already set for that time or an earlier one.
func (a *Alarm) Set(m *Manager, wait time.Duration, fn func(*Tx)) {
	due := time.Now().Add(wait)
	if a.IsSet() && !due.Before(a.due) {
		return
	}
	a.Stop()
	var timer *time.Timer
	timer = m.AfterFunc(wait, func() {
		m.Do(func(tx *Tx) {
			if a.timer == timer { // it may have been replaced while it waited for the lock
				a.timer = nil
				fn(tx)
			}
		})
	})
	a.timer, a.due = timer, due
}

// IsSet reports whether a call is pending.
func (a *Alarm) IsSet() bool { return a.timer != nil }

// Stop cancels the pending call, if there is one.
func (a *Alarm) Stop() {
	if a.IsSet() {
		a.timer.Stop()
		a.timer = nil
	}
}
