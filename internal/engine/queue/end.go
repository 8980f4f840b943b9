package queue

import (
	"errors"
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// endCause is the way in which a session ends on this node.
type endCause byte

const (
	endDeleted  endCause = iota // by its expiry, its client or an administrator
	endReplaced                 // by a clean start
	endMoved                    // its messages are in another queue, here or on another node
	endObserved                 // see DetachOptions.IsObserver
)

// endSession deletes the session on this node, unless it has ended already.
func (q *Queue) endSession(reason packet.Reason, cause endCause) { q.endSessionIf(nil, reason, cause) }

// endSessionIf is endSession if due, called under q.mu, returns true. As both happen under
// one lock, no connection can resume the session in between. It reports whether it has ended the session.
func (q *Queue) endSessionIf(due func() bool, reason packet.Reason, cause endCause) bool {
	q.lock()
	if q.closed || due != nil && !due() {
		q.mu.Unlock()
		return false
	}
	ending{q, reason, cause}.deleteSession()
	return true
}

// ending deletes a session on this node, and accounts for its messages: jobs return to their groups, and other messages count as lost
// unless they have moved. The steps are in this order:
//
//   - closed is set, so that the queue accepts nothing and writes no entries.
//   - The deletion is submitted to the store.
//   - The queue leaves the manager's table, and unregistered is closed. Only now can Open create a new queue for the session.
type ending struct {
	q      *Queue
	reason packet.Reason // for its connection
	cause  endCause
}

// deleteSession implements endSessionIf. The caller has locked q.mu, and this method unlocks it.
func (end ending) deleteSession() {
	q := end.q
	q.closed = true
	a, w := q.att, q.absence.will
	q.att, q.absence.will = nil, nil
	q.stopTimers()
	q.rememberInbound()
	end.deleteQueue()
	a.close(end.reason)
	if w != nil { // the end of the session cuts the delay short
		q.m.wills.publish(q.id, w)
	}
}

// errUnreadJobs keeps a new session from replacing a queue whose jobs have not returned to their groups.
var errUnreadJobs = errors.New("the queue of the previous session cannot be read from the message store at present")

// awaitDeleted waits until a closed queue has left the table, unless that has been postponed.
func (q *Queue) awaitDeleted() error {
	q.mu.Lock()
	isPostponed := q.isEndPostponed
	q.mu.Unlock()
	if isPostponed {
		return errUnreadJobs
	}
	<-q.unregistered.Done()
	return nil
}

// deleteQueue deletes a closed queue. Its jobs belong to their groups, so it stays until they can be read.
// The caller has locked q.mu, and this method unlocks it.
func (end ending) deleteQueue() {
	q, reason, cause := end.q, end.reason, end.cause
	q.isEndPostponed = cause != endMoved && !end.finishJobs()
	if q.isEndPostponed {
		q.mu.Unlock()
		q.m.cfg.Txns.AfterFunc(readRetryPause, func() {
			if !q.m.closed.Load() { // the next process finds the queue
				q.lock()
				end.deleteQueue()
			}
		})
		return
	}
	if cause != endMoved && cause != endObserved {
		end.dropReoffered()
		end.reportLosses()
	}
	if q.stored {
		q.m.reoffered.Delete(q)
	}
	hasJobs := len(q.jobs.finished) > 0
	q.backlog.memory.Clear()
	q.backlog.blocked = nil
	q.inflight.leavePool()
	q.mu.Unlock()
	if q.stored || hasJobs { // before a new session with this id can write
		q.commit(func(tx *txn.Tx) {
			if q.stored {
				tx.Batch().DeleteSession(q.id)
			}
			wasMember := q.subs.inGroups || q.jobs.isListed
			if groups := q.m.groups; groups != nil && cause != endMoved && wasMember && len(q.ledger.seen) > 0 {
				groups.EndMember(tx, q.id, q.ledger.seen)
			}
		})
	}
	q.shared.Load().endConnQueues(q, reason, cause)
	q.m.removeQueue(q)
	q.m.workers.Delete(q)
	q.m.holding.Delete(q)
	q.unregistered.Close()
	q.m.teardown.Inc()
}

// reportLosses counts and reports the messages that are lost with the session. The caller has locked q.mu.
func (end ending) reportLosses() {
	q := end.q
	for _, e := range slices.Concat(q.inflight.entries(), q.backlog.blocked.listUnstored(), q.backlog.memory.All()) {
		if e.state != entryReceived {
			q.m.unhandled.Inc()
			q.reportLoss(loss.SessionEnded, e.msg)
		}
	}
	if q.stored {
		end.reportStoredLosses()
	}
}

// reportStoredLosses counts and reports the messages that are only on disk. It reads the topics of one
// page and counts the rest, so that a queue of any length is deleted at once. The caller has locked q.mu.
func (end ending) reportStoredLosses() {
	q := end.q
	remaining := q.backlog.onDisk
	q.m.unhandled.Add(remaining)
	var page []Stored
	if remaining > 0 {
		var err error
		page, err = q.newReader().readPage(q.backlog.order, q.backlog.position, q.m.pageSize)
		q.m.logCommit(err)
	}
	window := q.inflight.entriesBySeq()
	for _, s := range page {
		if window[s.Seq] != nil || remaining == 0 {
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
