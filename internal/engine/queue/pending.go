package queue

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// pendingChanges are made in memory and wait for the next batch of their queue. While the session is online, Pull
// commits them at the latest, so one batch has the acknowledgements of a whole read. Guarded by Queue.mu.
type pendingChanges struct {
	// corrections restore records that differ from memory, for example after a refused batch.
	corrections []func(*msgstore.Batch)
	entries     []*entry // whose packet identifier or PUBREC has to be stored
	deletes     []uint64 // sequence numbers
}

func (p *pendingChanges) isEmpty() bool { return len(p.corrections)+len(p.entries)+len(p.deletes) == 0 }

// deleteStored deletes a message from the disk with the next batch. Until that is on disk, readers skip the
// message. q.mu is held.
func (q *Queue) deleteStored(seq uint64) {
	q.pending.deletes = append(q.pending.deletes, seq)
	b := &q.backlog
	b.skipUntilSynced(seq)
	if b.blocked.remove(seq) {
		b.layoutVersion++ // a reader would no longer skip it
	}
	if b.unsyncedDeletes == nil {
		b.unsyncedDeletes = map[uint64]struct{}{}
	}
	b.unsyncedDeletes[seq] = struct{}{}
}

// commitPending commits the pending changes, if there are any.
func (q *Queue) commitPending() {
	q.commitMu.Lock()
	defer q.commitMu.Unlock()
	q.lock()
	b, done := q.takePending()
	q.mu.Unlock()
	if b != nil {
		q.m.cfg.Store.Commit(b, done)
	}
}

// takePending returns a batch with the pending changes, or nil. Those of a closed queue are left to the batch that ends
// the session. q.mu is held.
func (q *Queue) takePending() (b *msgstore.Batch, done func(error)) {
	if q.closed || q.pending.isEmpty() {
		return nil, nil
	}
	b = q.m.cfg.Store.NewBatch()
	if len(q.pending.entries) == 0 { // no packet waits for the batch
		b.SetLazy()
	}
	return b, q.addPending(b, nil)
}

// addPending moves the pending changes to b. It returns the callback for b, which ends by calling done, if that is not nil.
// q.mu is held.
func (q *Queue) addPending(b *msgstore.Batch, done func(error)) func(error) {
	if done == nil {
		done = q.m.logCommit
	}
	if q.pending.isEmpty() {
		return done
	}
	q.addCorrections(b)
	if !q.closed { // else the whole queue is deleted
		q.addEntriesAndDeletes(b)
	}
	changes := q.pending
	q.pending = pendingChanges{}
	return func(err error) {
		q.onChangesSaved(changes, err)
		done(err)
	}
}

// addCorrections moves the pending corrections to b. q.mu is held.
func (q *Queue) addCorrections(b *msgstore.Batch) {
	for _, correct := range q.pending.corrections {
		correct(b)
	}
	q.pending.corrections = nil
}

// addEntriesAndDeletes adds the other pending changes to b. q.mu is held.
func (q *Queue) addEntriesAndDeletes(b *msgstore.Batch) {
	b.Grow(len(q.pending.entries) + len(q.pending.deletes))
	for _, e := range q.pending.entries {
		if e.state != entryRemoved {
			b.SetEntry(q.id, e.seq, e.record())
		}
	}
	for _, seq := range q.pending.deletes {
		b.Dequeue(q.id, seq)
	}
}

// saveRetryPause is the pause after which a failed write is repeated, if packets wait for it.
const saveRetryPause = time.Second

// onChangesSaved handles the store's answer. The next packets of the entries may be sent, or they are written again
// after a pause. A failed deletion is not repeated: at worst the message is delivered again.
func (q *Queue) onChangesSaved(changes pendingChanges, err error) {
	q.lock()
	for _, seq := range changes.deletes {
		delete(q.backlog.unsyncedDeletes, seq)
	}
	for _, e := range changes.entries {
		e.ready = e.ready || err == nil
	}
	a := q.att
	q.mu.Unlock()
	switch {
	case len(changes.entries) == 0:
	case err == nil:
		a.wake()
	default:
		time.AfterFunc(saveRetryPause, func() { // even without a connection, because the next one needs the entries too
			q.lock()
			q.pending.entries = append(q.pending.entries, changes.entries...)
			q.mu.Unlock()
			q.commitPending()
		})
	}
}

// saveChanges commits the pending changes and the number of dropped messages before the queue is closed. Otherwise
// a dropped message would be back after a restart.
func (q *Queue) saveChanges() {
	q.mu.Lock()
	unsaved := q.hasPendingChanges() || q.drops.total() != q.drops.saved
	q.mu.Unlock()
	if unsaved {
		q.saveRecord()
	}
}
