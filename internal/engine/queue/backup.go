package queue

import (
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// SessionOfStored returns the session to which a queue in the message store belongs. A session has further queues if it has
// several connections. isRedispatch reports that the queue has messages for other members of its shared groups.
func SessionOfStored(name message.SessionID) (session message.SessionID, isRedispatch bool) {
	session, _ = splitQueueID(name)
	return session, isRedispatchQueue(name)
}

// Restore appends unsent messages from a backup to the queue of a durable session, regardless of its limits. It calls done
// once, when they are on disk or have failed.
func (q *Queue) Restore(page []Stored, done func(error)) {
	q.commit(func(b *msgstore.Batch) func(error) {
		b.Dequeue(q.id, 0) // changes nothing, but the store does not answer an empty batch
		refused := q.mergePage(b, page, nil)
		return func(err error) {
			if refused != nil {
				err = refused
			}
			done(err)
		}
	})
	q.wakeConsumer()
}
