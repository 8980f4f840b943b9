package queue

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/transfer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Ways in which a session ends on this node.
const (
	endDeleted  = iota // by its expiry, its client or an administrator
	endReplaced        // by a clean start
	endMoved           // its messages are in another queue, here or on another node
	endObserved        // see DetachOptions.IsObserver
)

// endSession deletes the session on this node. It reports whether there was one.
func (q *Queue) endSession(reason packet.Reason, cause int) bool {
	return q.endSessionIf(nil, reason, cause)
}

// endSessionIf is endSession if due, called under q.mu, returns true. As both happen under
// one lock, no connection can resume the session in between.
func (q *Queue) endSessionIf(due func() bool, reason packet.Reason, cause int) bool {
	q.lock()
	if q.closed || due != nil && !due() {
		q.mu.Unlock()
		return false
	}
	q.deleteSession(reason, cause)
	return true
}

// deleteSession implements endSessionIf. q.mu is held, and released.
func (q *Queue) deleteSession(reason packet.Reason, cause int) {
	q.closed = true
	a, w := q.att, q.absence.will
	q.att, q.absence.will = nil, nil
	q.stopTimers()
	var unreleased map[uint16]msgstore.Inbound
	if q.stored && q.m.destinations.openCount.Load() > 0 {
		var err error
		if unreleased, err = q.allInbound(); err != nil {
			q.m.logCommit(err) // their destination lists stay until the next start
		}
	}
	var groupMessages []Delivery
	var redispatchID message.SessionID // queue with the messages for other members of shared groups
	if cause != endMoved && cause != endObserved {
		redispatched := q.hasRedispatchable()
		if redispatched {
			redispatchID = q.m.redispatcher.newQueueID(q.id, endedSeparator)
		}
		groupMessages = q.endMessages(redispatched)
	}
	q.backlog.memory.Clear()
	q.backlog.blocked.clear()
	q.inflight.leavePool()
	q.mu.Unlock()
	if cause == endMoved { // the client may repeat these messages on its new node, after their destination lists are deleted here
		for _, in := range unreleased {
			q.m.rememberDelivered(in.ID)
		}
	}
	if q.stored { // before a new session with this id can write
		q.deleteRecord(unreleased, redispatchID)
	}
	q.shared.Load().endConnQueues(q, reason, cause)
	q.m.removeQueue(q)
	q.unregistered.Close()
	q.m.teardown.Inc()
	a.close(reason)
	if w != nil { // the end of the session cuts the delay short
		q.m.publishWill(q.id, w)
	}
	q.redispatchFromMemory(groupMessages)
}

// redispatchFromMemory sends messages that are not stored to other members of their shared groups.
func (q *Queue) redispatchFromMemory(list []Delivery) {
	for _, d := range list {
		q.m.redispatchMessage(q.sessionID(), d, false, func(err error) {
			if err != nil {
				q.m.log.Warn("cannot pass an undelivered message to another subscriber of its shared subscription", "error", err)
			}
		})
	}
}

// deleteRecord deletes an ended session from the disk, with the destination lists of unreleased
// messages. Messages for other members of shared groups go to the queue redispatchID, if it has a
// name.
func (q *Queue) deleteRecord(unreleased map[uint16]msgstore.Inbound, redispatchID message.SessionID) {
	q.commit(func(b *msgstore.Batch) func(error) {
		for _, in := range unreleased {
			q.m.destinations.closeList(in.ID, b)
		}
		if q.transfer.HasUnconfirmed() || !q.extentLoaded {
			b.PutMeta(transfer.UnconfirmedKey(q.id), nil)
		}
		if redispatchID.ClientID == "" {
			b.DeleteSession(q.id)
			return nil
		}
		q.renameForRedispatch(redispatchID, b)
		return func(err error) {
			if err != nil {
				q.m.logCommit(err) // the session is back after the next start
				return
			}
			q.m.startRedispatch(redispatchQueue{id: redispatchID})
		}
	})
}

// endMessages counts and reports the messages that are lost with the session. It returns those in
// memory that other members of their shared groups may get: those never sent, and those of QoS 1 that
// were not acknowledged. QoS 2 in flight must not reach another client [MQTT-4.8.2-5]. redispatched:
// the messages on disk are moved to a queue for other members, whose redispatch reports losses itself.
// q.mu is held.
func (q *Queue) endMessages(redispatched bool) (forOthers []Delivery) {
	for _, e := range slices.Concat(q.inflight.entries(), q.backlog.blocked.listUnstored(), q.backlog.memory.All()) {
		wasSent := e.qos == 2 && e.state == entrySent
		switch {
		case e.state == entryReceived || e.seq != 0 && redispatched:
			continue
		case e.seq == 0 && e.group != "" && !wasSent && q.m.cfg.Redispatch != nil:
			d := deliveryOf(Stored{Message: e.msg, Entry: e.record()})
			d.Copy, e.copy = e.copy, nil
			forOthers = append(forOthers, d)
			continue
		case e.seq == 0 && e.group != "" && wasSent:
			q.m.sharedLost.Inc()
		}
		e.deleteCopy()
		q.m.unhandled.Inc()
		q.reportLoss(loss.SessionEnded, e.msg)
	}
	if !redispatched && q.stored {
		q.reportStoredLosses()
	}
	return forOthers
}

// reportStoredLosses counts and reports the messages that are only on disk. It reads the topics of one
// page and counts the rest, so that a queue of any length is deleted at once. q.mu is held.
func (q *Queue) reportStoredLosses() {
	remaining := q.backlog.onDisk + q.transfer.CountWithheld()
	q.m.unhandled.Add(remaining)
	var page []Stored
	if remaining > 0 {
		var err error
		if page, err = q.backlog.order.readPage(q, q.backlog.position); err != nil {
			q.m.logCommit(err)
		}
	}
	window := q.inflight.entriesBySeq()
	for _, s := range page {
		if q.backlog.isDeleted(s.Seq) || window[s.Seq] != nil || remaining == 0 {
			continue
		}
		remaining--
		if s.Entry.State != msgstore.Released {
			q.reportLoss(loss.SessionEnded, s.Message)
		}
	}
	if remaining > 0 {
		q.m.cfg.Losses.Add(loss.Loss{Reason: loss.SessionEnded, Client: q.sessionID(), Messages: remaining})
	}
	if n := q.backlog.surplus.count; n > 0 { // beyond max_online_messages at the last connection, and not read since
		q.m.cfg.Losses.Add(loss.Loss{Reason: loss.QueueFull, Client: q.sessionID(), Messages: n})
	}
}
