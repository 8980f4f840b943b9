package queue

import (
	"cmp"
	"context"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Store keeps durable sessions. Implemented by msgstore.Store.
type Store interface {
	txn.Store
	NoteReader
	// Commit calls done once, when the batch is on disk, in the order of the calls. It may
	// block while too much data waits for the disk.
	Commit(b *msgstore.Batch, done func(error))
	// ReadQueue and ReadQueueBelow may lack the messages of batches that Commit has not answered yet.
	ReadQueue(id message.SessionID, from uint64, limit int) ([]msgstore.Stored, error)
	ReadQueueBelow(id message.SessionID, below uint64, limit int) ([]msgstore.Stored, error)
	ListQueue(id message.SessionID, from uint64, limit int) ([]msgstore.Stored, error)
	FindLoaded(id message.ID) *message.Message
	ReadMessage(id message.ID) (*message.Message, error)
	InspectQueue(id message.SessionID, from uint64, how msgstore.Inspection, fn func(msgstore.Inspected) bool) error
	Queue(id message.SessionID) (msgstore.QueueInfo, error)
	InFlight(id message.SessionID, fn func(pid uint16, seq uint64)) error
	Inbound(id message.SessionID) (map[uint16]msgstore.Inbound, error)
	Subscriptions(id message.SessionID) ([]message.Subscription, error)
	// Sessions, Queues and Wills list what a node had when its process ended.
	Sessions(fn func(*message.SessionRecord) bool) error
	Queues(fn func(message.SessionID, msgstore.QueueInfo) bool) error
	Wills(fn func(id message.SessionID, will []byte) bool) error
}

// Stored is one message of a queue as the store has it.
type Stored = msgstore.Stored

// commit calls change in a transaction and under q.mu, and saves all pending changes with it.
func (q *Queue) commit(change func(*txn.Tx)) {
	q.m.cfg.Txns.Do(func(tx *txn.Tx) {
		q.lock()
		defer q.mu.Unlock()
		change(tx)
		q.save(tx)
	})
}

// commitAndWait is commit, and waits until this and all earlier changes are durable.
func (q *Queue) commitAndWait(ctx context.Context, change func(*txn.Tx) error) error {
	return q.m.cfg.Txns.DoAndWait(ctx, func(tx *txn.Tx) error {
		q.lock()
		defer q.mu.Unlock()
		defer q.save(tx)
		return change(tx)
	})
}

// flush waits until all changes are durable.
func (q *Queue) flush(ctx context.Context) error {
	return q.commitAndWait(ctx, func(*txn.Tx) error { return nil })
}

// maxUnsyncedChanges is the number of writes above which changePages waits for the disk. Each page is compared with all writes that
// are not durable, so the time for a message would otherwise grow with the queue.
const maxUnsyncedChanges = 4096

// changePages calls change under q.mu with the stored messages from first up to, but not including, end. Each page is one
// transaction. Messages that arrive after the call are left out.
func (q *Queue) changePages(ctx context.Context, first, end uint64, change func([]Stored) error) (err error) {
	unsynced := 0
	for from := max(first, 1); from < end && err == nil; {
		q.m.cfg.Txns.AwaitRoom(wake.Waker{})
		if unsynced > maxUnsyncedChanges {
			_ = q.flush(ctx) // the next page or the last flush has the same error
		}
		release := q.preload(from, q.m.pageSize)
		q.commit(func(*txn.Tx) {
			defer release()
			if err = cmp.Or(ctx.Err(), q.prepareChange()); err != nil {
				return
			}
			var page []Stored
			end = min(end, q.ledger.endSeq())
			page, err = q.newReader().readPage(oldestFirst{}, from-1, q.m.pageSize)
			if len(page) == 0 {
				from = end
				return
			}
			from = page[len(page)-1].Seq + 1
			err = change(slices.DeleteFunc(page, func(s Stored) bool { return s.Seq >= end }))
			unsynced = q.writes.list.Len()
		})
	}
	if err != nil {
		return err
	}
	return q.flush(ctx)
}

// copyPages calls fn with each page of the queue in a transaction, without q.mu.
func (q *Queue) copyPages(fn func(*txn.Tx, []Stored) error) error {
	for behind := uint64(0); ; {
		q.lock()
		page, err := q.newReader().readPage(oldestFirst{}, behind, q.m.pageSize)
		q.mu.Unlock()
		if len(page) == 0 {
			return err
		}
		q.m.cfg.Txns.AwaitRoom(wake.Waker{})
		q.m.cfg.Txns.Do(func(tx *txn.Tx) { err = fn(tx, page) })
		if err != nil {
			return err
		}
		behind = page[len(page)-1].Seq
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
