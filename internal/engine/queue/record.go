package queue

import (
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// saveRecord stores the record of the session.
func (q *Queue) saveRecord() {
	if !q.stored {
		return
	}
	q.commit(func(b *msgstore.Batch) func(error) {
		if !q.closed {
			q.putRecord(b)
		}
		return nil
	})
}

// sessionRecord returns the record of the session without its messages. q.mu is held.
func (q *Queue) sessionRecord() *message.SessionRecord {
	r := &message.SessionRecord{
		ID: q.id, Epoch: q.epoch, Expiry: q.expiry, UpperHalf: q.inflight.upperHalf, InGroups: q.subs.inGroups,
		HasDefaultExpiry: q.absence.hasDefaultExpiry,
	}
	if !q.absence.since.IsZero() {
		r.OfflineSince, r.OfflineReason = q.absence.since.UnixMilli(), q.absence.reason
	}
	r.Dropped = q.drops.total()
	q.drops.saved = r.Dropped
	return r
}
