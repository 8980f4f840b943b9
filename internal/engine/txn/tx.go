package txn

import (
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Tx is one transaction. It holds the lock of the Manager, so its owner must not wait for the network or for a batch. There is no
// rollback: the owner checks all limits before it changes anything. A Tx is used again after Commit, so no callback may keep it.
//
// A transaction can schedule work for five later moments:
//
//	Defer       at its own end, still under the lock
//	Wake        after the lock is released
//	Reply       after the lock is released, always with success
//	Answer      when the store has answered the batch, with success or an error, without the lock
//	OnDurable   when the batch is durable, in a later transaction, even if the first attempt has failed
type Tx struct {
	// Waker belongs to the goroutine that runs the transaction.
	Waker wake.Waker

	txState
	// These lists keep their memory for the next transaction.
	finishers []Finisher
	consumers []wake.Consumer
	replies   []reply // are called after the lock
	answers   []Done  // are called after the batch
	onDurable []func(*Tx)
}

// txState is the part of a Tx that Commit sets to zero.
type txState struct {
	m *Manager
	// now and steadyNow are zero until they are first needed. All code in a transaction then sees the same time.
	now       time.Time
	steadyNow ticket.Time
	// batch is nil until the transaction writes.
	batch *msgstore.Batch
	// isUrgent says that Batch was called. Otherwise the batch is lazy, and Answer does not wait for it.
	isUrgent bool
}

// reply is a callback with its argument.
type reply struct {
	done Done
	err  error
}

// Finisher collects work during a transaction, and does it once at the end.
type Finisher interface{ FinishTx(tx *Tx) }

var unusedTxs = sync.Pool{New: func() any { return new(Tx) }}

// Begin starts a transaction. Commit has to follow.
func (m *Manager) Begin(w wake.Waker) *Tx {
	tx := unusedTxs.Get().(*Tx)
	tx.m, tx.Waker = m, w
	m.lock()
	m.begun.Add(1)
	return tx
}

// Now returns the time of the transaction, for durations within this process.
func (tx *Tx) Now() time.Time {
	if tx.now.IsZero() {
		tx.now = time.Now()
	}
	return tx.now
}

// Time is Now on the steady clock, for times that are stored or sent to another node.
func (tx *Tx) Time() ticket.Time {
	if tx.steadyNow == 0 {
		tx.readClock()
	}
	return tx.steadyNow
}

// readClock is a function of its own so that the compiler can inline Time.
//
//go:noinline
func (tx *Tx) readClock() { tx.steadyNow = ticket.Time(tx.m.clock.At(tx.Now()).UnixMicro()) }

// Millis is Time in the unit of Message.Expires.
func (tx *Tx) Millis() int64 { return int64(tx.Time() / 1000) }

// WallTime is Now in the unit of tickets.
func (tx *Tx) WallTime() ticket.Time { return ticket.Time(tx.Now().UnixMicro()) }

// NewID returns an identifier that no ticket has.
func (tx *Tx) NewID() ticket.ID { return tx.m.issuer.NewID(tx.WallTime()) }

// Issuer returns the source of this node's tickets.
func (tx *Tx) Issuer() *ticket.Issuer[message.SessionID] { return tx.m.issuer }

// Issue returns the next ticket for a queue.
func (tx *Tx) Issue(queue message.SessionID) ticket.Ticket {
	return tx.m.issuer.Issue(queue, tx.WallTime())
}

// Batch returns the batch, for changes that somebody waits for. The store then writes it without delay, and Answer waits for it.
func (tx *Tx) Batch() *msgstore.Batch {
	tx.isUrgent = true
	return tx.LazyBatch()
}

// LazyBatch returns the same batch as Batch, for changes that can share a later sync. A deletion is such a change: if a crash loses it,
// a message is only offered or sent again.
func (tx *Tx) LazyBatch() *msgstore.Batch {
	if tx.batch == nil {
		tx.batch = tx.m.store.NewBatch()
	}
	return tx.batch
}

// Sync makes Answer wait for all earlier transactions, even if this one writes nothing.
func (tx *Tx) Sync() {
	if tx.m.store != nil {
		tx.Batch()
	}
}

// Confirm is Sync for a request that repeats an earlier one, and so has nothing new to write. The answer must promise as much as the
// first one would have, so it fails whenever storing the message again would, for example without a second copy.
func (tx *Tx) Confirm() {
	if tx.m.store != nil {
		tx.Batch().RequireCopy()
	}
}

// HasWrites reports whether the transaction has a batch so far.
func (tx *Tx) HasWrites() bool { return tx.batch != nil }

// HasFailedBatch reports whether OnDurable functions wait for a batch that has failed.
func (tx *Tx) HasFailedBatch() bool { return tx.m.hasFailedBatch }

// Defer calls f before the batch is submitted. f may call Defer again.
func (tx *Tx) Defer(f Finisher) { tx.finishers = append(tx.finishers, f) }

// Wake wakes a connection after the lock is released.
func (tx *Tx) Wake(c wake.Consumer) { tx.consumers = append(tx.consumers, c) }

// Reply reports success after the lock is released. done may be nil.
func (tx *Tx) Reply(done Done) {
	if done != nil {
		tx.replies = append(tx.replies, reply{done: done})
	}
}

// Answer reports the outcome of the batch, or success if Batch was not called. After an error, the changes still become durable
// unless the process ends first. done may be nil.
func (tx *Tx) Answer(done Done) {
	if done != nil {
		tx.answers = append(tx.answers, done)
	}
}

// OnDurable calls fn in a later transaction, when the batch is durable, however long that takes. The calls keep their order.
func (tx *Tx) OnDurable(fn func(*Tx)) {
	tx.LazyBatch()
	tx.onDurable = append(tx.onDurable, fn)
}

// Commit submits the batch and releases the lock. It does not wait for the disk.
func (tx *Tx) Commit() {
	tx.submit()
	for _, c := range tx.consumers {
		tx.Waker.Wake(c)
	}
	for _, r := range tx.replies {
		r.done(r.err, tx.Waker)
	}
	tx.Waker, tx.txState = wake.Waker{}, txState{}
	tx.finishers, tx.consumers = emptied(tx.finishers), emptied(tx.consumers)
	tx.replies, tx.answers = emptied(tx.replies), emptied(tx.answers)
	tx.onDurable = emptied(tx.onDurable)
	unusedTxs.Put(tx)
}

func (tx *Tx) submit() {
	defer tx.m.unlock()
	for i := 0; i < len(tx.finishers); i++ { //nolint:intrange // the list grows
		tx.finishers[i].FinishTx(tx)
	}
	if !tx.isUrgent {
		tx.answerAtOnce(nil)
		if tx.batch == nil {
			return
		}
		tx.batch.SetLazy()
	}
	if tx.m.store.Submit(tx.batch, tx.m.onStoredFunc) {
		tx.m.submitted.add(tx)
	} else {
		tx.answerAtOnce(msgstore.ErrClosed)
	}
}

// answerAtOnce turns the answers into replies.
func (tx *Tx) answerAtOnce(err error) {
	for _, done := range tx.answers {
		tx.replies = append(tx.replies, reply{done, err})
	}
	tx.answers = emptied(tx.answers)
}

// emptied returns a list without elements, which keeps the memory of the old one but no reference to its elements.
func emptied[T any](list []T) []T {
	var zero T
	for i := len(list) - 1; i >= 0; i-- { // most lists have one element or none, for which clear costs more
		list[i] = zero
	}
	return list[:0]
}

// LateWaker returns a Waker that calls Wake. It is valid until Commit.
func (tx *Tx) LateWaker() wake.Waker { return wake.Through(lateWaker{tx}) }

type lateWaker struct{ *Tx }

func (lateWaker) Yield() {}
