package queue

import (
	"time"
	"unique"

	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// saveRecord stores the record of the session.
func (q *Queue) saveRecord() {
	if !q.stored {
		return
	}
	q.commit(func(tx *txn.Tx) {
		if !q.closed {
			q.putRecord(tx.Batch())
			tx.OnDurable(q.onRecordSaved)
		}
	})
}

// onRecordSaved packs the queue, because a saved record is the last step of going offline.
func (q *Queue) onRecordSaved(*txn.Tx) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.packIfIdle()
}

// putRecord adds the record of the session to b. The caller has locked q.mu.
func (q *Queue) putRecord(b *msgstore.Batch) {
	r := &message.SessionRecord{
		ID: q.id, Epoch: q.epoch, Expiry: q.expiry, UpperHalf: q.inflight.upperHalf, InGroups: q.subs.inGroups,
		HasDefaultExpiry: q.absence.hasDefaultExpiry, ResetPending: q.resetPending,
	}
	if !q.absence.since.IsZero() {
		r.OfflineSince, r.OfflineReason = q.absence.since.UnixMilli(), q.absence.reason
	}
	r.Dropped, r.HasLost = q.drops.total(), q.divergence.hasHappened.Load()
	q.drops.saved, q.divergence.isSaved = r.Dropped, r.HasLost
	if q.expiring != nil {
		r.HasExpiring, q.expiring.isUnsaved = true, false
	}
	b.PutSession(r)
}

// newStoredQueue returns the offline queue of a record. It reads its messages when they are needed.
func (m *Manager) newStoredQueue(r *message.SessionRecord) *Queue {
	q := m.newQueue(OpenRequest{
		ID: r.ID, Epoch: r.Epoch, Durable: true, Expiry: r.Expiry, UpperHalf: r.UpperHalf, ResetPending: r.ResetPending,
		Options: m.cfg.Settings.QueueOptions(),
	})
	q.absence.since, q.absence.reason = m.clock().Now(), brokerEnded
	q.absence.isUndated = r.OfflineSince == 0
	if r.OfflineSince != 0 {
		q.absence.since, q.absence.reason = time.UnixMilli(r.OfflineSince), unique.Make(r.OfflineReason).Value()
	}
	q.absence.hasDefaultExpiry = r.HasDefaultExpiry
	q.drops.beforeMove, q.drops.saved = r.Dropped, r.Dropped
	q.divergence.isSaved = r.HasLost || r.Dropped > 0 // older versions store only the count
	q.divergence.hasHappened.Store(q.divergence.isSaved)
	if r.HasExpiring {
		q.assumeExpiries(0)
	}
	q.subs.inGroups, q.jobs.isUnread = r.InGroups, r.InGroups
	return q
}

// dateCrash begins the absence of a client that was connected to the previous process. The clock may have been set forward since the
// record was read. The caller has locked q.mu.
func (q *Queue) dateCrash() {
	if q.absence.isUndated && !q.absence.since.IsZero() {
		q.absence.since = q.m.clock().Now()
	}
	q.absence.isUndated = false
}
