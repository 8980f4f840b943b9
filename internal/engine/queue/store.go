package queue

import (
	"context"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Store keeps durable sessions. Implemented by msgstore.Store.
type Store interface {
	NewBatch() *msgstore.Batch
	// Commit calls done once, when the batch is on disk, in the order of the calls. It may
	// block while too much data waits for the disk.
	Commit(b *msgstore.Batch, done func(error))
	CommitAndWait(ctx context.Context, b *msgstore.Batch) error
	// IsCongested reports whether Commit is likely to block.
	IsCongested() bool
	// ReadQueue and ReadQueueBelow may lack the messages of batches that Commit has not answered yet.
	ReadQueue(id message.SessionID, from uint64, limit int) ([]msgstore.Stored, error)
	ReadQueueBelow(id message.SessionID, below uint64, limit int) ([]msgstore.Stored, error)
	InspectQueue(id message.SessionID, from uint64, how msgstore.Inspection, fn func(msgstore.Inspected) bool) error
	Bounds(id message.SessionID) (first, next uint64, n int, err error)
	Queue(id message.SessionID) (msgstore.QueueInfo, error)
	InFlight(id message.SessionID, fn func(pid uint16, seq uint64)) error
	Inbound(id message.SessionID) (map[uint16]msgstore.Inbound, error)
	DedupKeys(id message.SessionID, fn func(position uint16, g msgstore.DedupKey) bool) error
	Subscriptions(id message.SessionID) ([]message.Subscription, error)
	Meta(key string) ([]byte, error)
	Restorer
}

// Restorer lists the sessions, queue lengths, wills and unreleased QoS 2 messages that a
// node had when its process ended. Messages in queues are not read at the start.
type Restorer interface {
	Sessions(fn func(*message.SessionRecord) bool) error
	Queues(fn func(message.SessionID, msgstore.QueueInfo) bool) error
	Wills(fn func(id message.SessionID, will []byte) bool) error
	AllInbound(fn func(msgstore.Inbound) bool) error
	Destinations(fn func(id message.ID, destination string) bool) error
}

// Stored is one message of a queue as the store has it.
type Stored = msgstore.Stored

// commit calls fill under q.mu to add operations to a batch, and commits the batch without
// q.mu: Commit may wait for the disk, whose callbacks take q.mu. q.commitMu keeps batches in
// the order of their sequence numbers. An empty batch is not committed. If fill returns nil,
// an error is logged.
//
// The changes that were pending before get a batch of their own. A store without space refuses a batch that adds a
// message, and must not refuse them with it. Changes that fill makes pending happen only together with its batch.
func (q *Queue) commit(fill func(b *msgstore.Batch) (done func(error))) {
	q.commitMu.Lock()
	defer q.commitMu.Unlock()
	q.lock()
	earlier, onEarlier := q.takePending()
	b := q.m.cfg.Store.NewBatch()
	done := q.addPending(b, fill(b))
	q.mu.Unlock()
	if earlier != nil {
		q.m.cfg.Store.Commit(earlier, onEarlier)
	}
	if b.Len() > 0 {
		q.m.cfg.Store.Commit(b, done)
	}
}

// awaitCommitCall returns when the store has been given every batch that was filled before.
func (q *Queue) awaitCommitCall() {
	q.commitMu.Lock()
	defer q.commitMu.Unlock()
}

// flush waits until all earlier batches are on disk.
func (q *Queue) flush(ctx context.Context) error {
	return q.commitAndWait(ctx, func(*msgstore.Batch) error { return nil })
}

// commitAndWait commits the operations that fill adds under q.mu, and waits until they and all
// earlier batches are on disk, even if fill adds none.
func (q *Queue) commitAndWait(ctx context.Context, fill func(*msgstore.Batch) error) error {
	done := make(chan error, 1)
	q.commit(func(b *msgstore.Batch) func(error) {
		b.Dequeue(q.id, 0) // changes nothing, as sequence numbers start at 1, but makes the batch not empty
		if err := fill(b); err != nil {
			done <- err
			return nil
		}
		return func(err error) { done <- err }
	})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// logCommit logs the failure of a batch on which nothing depends. At worst a deleted message
// is delivered again.
func (m *Manager) logCommit(err error) {
	if err != nil {
		m.storeErrors.Inc()
		m.log.Warn("cannot read or update a queue in the message store", "error", err)
	}
}
