package queue

import "github.com/mqadmin/mqadmin/internal/mqtt/message"

// Most messages take a short way into their queue: the session is clean and online, its client may read everything, and no limit is
// near. All other messages go through arrival.

// isPlain reports whether none of the rules of arrival applies to d. The caller has locked q.mu.
func (q *Queue) isPlain(d *Delivery) bool {
	if q.stored || q.att == nil || q.closed || q.isBeingDrained() {
		return false
	}
	queueHasRules := q.backlog.blocked != nil || q.att.screen != nil || q.expiring != nil || q.eviction != nil
	hasOrigin := d.Group != "" || d.isJob() || !d.Ticket.IsZero() || d.IsReceived || d.HasSources
	if queueHasRules || hasOrigin || d.Message.Expires != 0 || q.isMemoryFull() {
		return false
	}
	isBelowCount := q.opts.MaxOnline < 0 || q.countWaiting()+1 < q.opts.MaxOnline
	return isBelowCount && d.Message.Size() <= windowUnit // see isTooLarge
}

// enqueuePlain is arrival.enqueue for a delivery of which isPlain holds. The caller has locked q.mu.
func (q *Queue) enqueuePlain(d *Delivery, qos byte) {
	q.m.messagesIn.Inc()
	e := q.acceptEntry(d, qos)
	e.entryOrigin, e.owned = q.originFor(d), d.Owned
	q.backlog.memory.Push(e)
	if qos > 0 {
		q.recordLag()
	}
}

// FindUnstored returns the queue of a session if that keeps its messages only in memory, and otherwise nil. at is as for DeliverAt.
func (m *Manager) FindUnstored(at *Place, id message.SessionID) *Queue {
	if q := m.find(id, at); q != nil && !q.stored {
		return q
	}
	return nil
}

// DeliverUnstored is Manager.DeliverUnstored for a result of FindUnstored.
func (q *Queue) DeliverUnstored(d *Delivery) error { return q.deliverToSession(nil, d) }
