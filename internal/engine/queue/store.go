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
func (q *Queue) commit(fill func(b *msgstore.Batch) (done func(error))) {
	q.commitMu.Lock()
	defer q.commitMu.Unlock()
	b := q.m.cfg.Store.NewBatch()
	q.mu.Lock()
	q.addCorrections(b) // first, as fill may write the same records
	earlier := len(q.pendingDeletes)
	done := fill(b)
	q.addCorrections(b)
	deleted := q.pendingDeletes
	q.pendingDeletes = nil
	for _, seq := range deleted {
		if !q.closed { // else the whole queue is deleted
			b.Dequeue(q.id, seq)
		}
	}
	q.mu.Unlock()
	if b.Len() == 0 {
		return
	}
	answer := done
	switch {
	case len(deleted) > 0:
		answer = func(err error) { q.onDeleted(deleted, min(earlier, len(deleted)), err, done) }
	case done == nil:
		answer = q.m.logCommit
	}
	q.m.cfg.Store.Commit(b, answer)
}

// deleteStored deletes a message from the disk with the next batch. Until that is on disk, readers skip the
// message. q.mu is held.
func (q *Queue) deleteStored(seq uint64) {
	q.pendingDeletes = append(q.pendingDeletes, seq)
	b := &q.backlog
	b.skipUntilSynced(seq)
	if b.unsyncedDeletes == nil {
		b.unsyncedDeletes = map[uint64]struct{}{}
	}
	b.unsyncedDeletes[seq] = struct{}{}
}

// commitDeletes commits pendingDeletes. Nobody waits for them: after a crash, the client gets such a message or its PUBREL again.
func (q *Queue) commitDeletes() {
	q.commit(func(b *msgstore.Batch) func(error) {
		b.SetLazy()
		return nil
	})
}

// onDeleted handles the store's answer to a batch that deletes messages, before done, if that is not nil. The first
// independent deletions are repeated if the store has refused a message in the same batch. The others must only happen together with it.
func (q *Queue) onDeleted(seqs []uint64, independent int, err error, done func(error)) {
	q.mu.Lock()
	if msgstore.IsRefusal(err) && independent > 0 {
		q.pendingDeletes, seqs = append(q.pendingDeletes, seqs[:independent]...), seqs[independent:]
		q.m.spawn(q.commitDeletes)
	}
	for _, seq := range seqs {
		delete(q.backlog.unsyncedDeletes, seq)
	}
	q.mu.Unlock()
	if done == nil {
		done = q.m.logCommit
	}
	done(err)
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

// addCorrections adds pendingCorrections to b. q.mu is held.
func (q *Queue) addCorrections(b *msgstore.Batch) {
	for _, correct := range q.pendingCorrections {
		correct(b)
	}
	q.pendingCorrections = nil
}

// saveChanges commits changes that wait for another batch before the queue is closed: pendingDeletes and
// pendingCorrections, without which a dropped message would be back after a restart, and the number of
// dropped messages.
func (q *Queue) saveChanges() {
	q.mu.Lock()
	unsaved := len(q.pendingDeletes)+len(q.pendingCorrections) > 0 || q.drops.total() != q.drops.saved
	q.mu.Unlock()
	if unsaved {
		q.saveRecord()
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
