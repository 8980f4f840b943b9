package queue

import (
	"slices"
	"sort"

	"github.com/mqadmin/mqadmin/internal/base/fifo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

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
