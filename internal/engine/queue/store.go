package queue

import (
	"cmp"
	"context"
	"slices"
	"sort"

	"github.com/mqadmin/mqadmin/internal/base/fifo"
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

// writeLog has the changes to stored entries that are not durable yet, oldest first:
//
//	list:  │ submitted to the store, not answered │ pending │
//
// A change begins as pending, because code under Queue.mu cannot begin a transaction. Queue.save submits it with the queue's next
// transaction, which Pull begins at the latest, and Queue.onDurable removes it. Readers apply the whole list to what the store returns,
// so they never wait for a batch. Guarded by Queue.mu.
type writeLog struct {
	list fifo.Queue[write]
	// pending is the number of writes at the end of list that are in no batch yet.
	pending int
}

// write is a change of one stored entry: an insertion if isNew is set, a deletion if it has no message, and otherwise a new state.
type write struct {
	Stored // only Seq is set for a deletion
	isNew  bool
	// gated is the entry whose next packet waits for this write, or nil.
	gated *entry
}

func (l *writeLog) add(w write) {
	if w.gated != nil && w.gated.isJob() {
		w.gated.beginWait()
	}
	l.list.Push(w)
	l.pending++
}

func writeOf(e *entry, isNew bool) write {
	w := write{Stored: e.asStored(), isNew: isNew}
	if !e.ready {
		w.gated = e
	}
	return w
}

// addStored stores a new entry. The caller has locked q.mu.
func (q *Queue) addStored(e *entry) {
	w := writeOf(e, true)
	q.writes.add(w)
	q.recordSize(e.size)
	q.expiries.add(e.seq, e.msg)
	q.noteExpiry(e)
	q.jobs.addStored(e.seq, &w.Entry)
	if e.isJob() {
		q.listAsWorker()
	}
}

// insertEntry stores an entry that comes from another store or queue, regardless of the limits. Its ticket decides its place, which may
// be before entries that have been read already. The caller has locked q.mu.
func (q *Queue) insertEntry(s Stored) {
	s.Seq = q.ledger.add(s.Entry.Ticket)
	q.reportMerge(s.Message, false)
	e := entryOf(s)
	q.addStored(e)
	q.backlog.diskBytes = 0
	if e.pid != 0 && q.windowLoaded && q.att == nil && q.inflight.byID.find(e.pid) == nil && !isRelease(e.msg) {
		q.inflight.addEntry(e) // the next connection may acknowledge it at once
		return
	}
	q.backlog.insertStored(s.Seq)
	if e.pid != 0 {
		q.inflight.reserveID(e.pid)
	}
}

// hasPendingChanges reports whether save has work to do. A packed queue has none. The caller has locked q.mu.
func (q *Queue) hasPendingChanges() bool {
	return q.contents != nil && q.writes.pending+len(q.jobs.finished) > 0
}

// save adds the pending changes to tx. A closed queue writes nothing, because that would affect the next session.
// The caller has locked q.mu.
func (q *Queue) save(tx *txn.Tx) {
	q.jobs.reportFinished(tx, q.m.groups, q.sessionID())
	if q.closed || !q.stored {
		return
	}
	hasFirstExpiry := q.expiring != nil && q.expiring.isUnsaved && q.writes.pending > 0
	if q.drops.isWorthSaving() || q.divergence.isUnsaved() || hasFirstExpiry {
		q.putRecord(tx.Batch())
	}
	if n := q.writes.pending; n > 0 {
		q.writes.submit(tx, q.id)
		tx.OnDurable(func(tx *txn.Tx) { q.onDurable(tx, n) })
	}
	if q.ledger.isUnsaved() && tx.HasWrites() { // a ticket without a stored entry is not worth a batch
		q.ledger.save(tx.LazyBatch(), q.id)
	}
}

func (l *writeLog) submit(tx *txn.Tx, id message.SessionID) {
	tx.LazyBatch().Grow(l.pending + 1)
	for i := l.list.Len() - l.pending; i < l.list.Len(); i++ {
		switch w := l.list.At(i); {
		case w.Message == nil:
			tx.LazyBatch().Dequeue(id, w.Seq)
		case w.isNew:
			tx.Batch().Enqueue(id, w.Seq, w.Message, w.Entry)
		default:
			tx.Batch().SetEntry(id, w.Seq, w.Entry)
		}
	}
	l.pending = 0
}

// onDurable forgets the n oldest writes, and releases the packets that have waited for them.
func (q *Queue) onDurable(tx *txn.Tx, n int) {
	q.lock()
	defer q.mu.Unlock()
	hasPackets := false
	for range n {
		if e := q.writes.list.PopFront().gated; e != nil {
			if e.isJob() && !e.ready {
				e.endDiskWait()
			}
			e.ready, hasPackets = true, true
		}
	}
	if hasPackets && q.att != nil {
		tx.Wake(q.att.consumer)
	}
	q.packIfIdle()
}

// saveChanges saves everything that is only in memory, before the queue is closed.
func (q *Queue) saveChanges() {
	q.mu.Lock()
	isUnsaved := q.hasPendingChanges() || q.ledger.unsavedRuns != 0 || q.drops.total() != q.drops.saved
	q.mu.Unlock()
	if isUnsaved {
		q.saveRecord()
	}
}

// applyTo applies the writes to a page that has the places above behind, up to last.
func (l *writeLog) applyTo(page []Stored, o order, behind, last uint64) []Stored {
	for i := range l.list.Len() {
		w := l.list.At(i)
		place := o.place(w.Seq)
		if place <= behind || place > last {
			continue
		}
		if at := sort.Search(len(page), func(k int) bool { return o.place(page[k].Seq) >= place }); at < len(page) && page[at].Seq == w.Seq {
			page[at] = w.Stored
		} else if w.isNew {
			page = slices.Insert(page, at, w.Stored)
		}
	}
	return slices.DeleteFunc(page, func(s Stored) bool { return s.Message == nil && s.Omitted.IsZero() })
}
