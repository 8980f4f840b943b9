package queue

import (
	"cmp"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
)

// Restore appends unsent messages from a backup to the queue of a durable session, regardless of its limits. It calls done
// once, when they are on disk or have failed.
func (q *Queue) Restore(page []Stored, done func(error)) {
	err := q.m.cfg.Txns.Admit()
	q.m.cfg.Txns.AwaitRoom(wake.Waker{})
	q.commit(func(tx *txn.Tx) {
		if err = cmp.Or(err, q.prepareChange()); err != nil {
			return
		}
		for _, s := range page {
			s.Entry.Ticket = tx.Issue(q.id)
			q.insertEntry(s)
		}
		tx.Sync()
		tx.Answer(func(err error, _ wake.Waker) { done(err) })
	})
	if err != nil {
		done(err)
	}
	q.wakeConsumer()
}
