package queue

import (
	"errors"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// absence is the state of a session while it has no connection. It ends when a client connects, or when the session expires. Guarded by
// Queue.mu.
type absence struct {
	since       time.Time // on the steady clock; zero while a client is connected or connecting
	reason      string    // why the last connection ended
	will        *Will     // published after its delay; nil if there is none
	willTimer   *time.Timer
	expiryTimer *time.Timer
	// hasDefaultExpiry says that the expiry comes from the broker's setting and not from the client.
	hasDefaultExpiry bool
	// isUndated says that the client was connected when the previous process ended, so since is only an estimate; see dateCrash.
	isUndated bool
}

// DetachOptions describe the end of a connection.
type DetachOptions struct {
	// Expiry is the current session expiry interval in seconds (DISCONNECT may have changed
	// it). With 0 the session ends.
	Expiry uint32
	// HasDefaultExpiry says that Expiry comes from the broker's setting, so that SetDefaultExpiry may shorten it.
	HasDefaultExpiry bool
	// Will is published at once or after its delay; nil if there is none or the client has
	// discarded it.
	Will *Will
	// Reason is the reason shown to operators.
	Reason string
	// IsObserver says that the client only watched messages, so those left at the end of its session are not losses.
	IsObserver bool
	// HasFailed says that the client has ended the connection or has timed out, which a job may have caused.
	HasFailed bool
}

// Detach releases the queue of the connection. It returns false if the queue already
// belonged to another connection or had ended; then only the will is published.
func (a *Attachment) Detach(o DetachOptions) (wasAttached bool) {
	q := a.q
	defer q.reportCapacity()
	a.interruptJobs(o.HasFailed, o.Reason)
	q.lock()
	switch {
	case q.shared.Load() != nil:
		q.mu.Unlock()
		return q.shared.Load().detachConnection(a, o)
	case q.att != a:
		ended := q.closed
		q.mu.Unlock()
		q.m.wills.publishLate(q, o.Will, ended)
		return false
	case o.Expiry > 0:
		q.detachConsumer()
	}
	q.att = nil
	q.endConnection(o)
	return true
}

// endConnection ends the session after its last connection, or starts its expiry and the delay of the
// will. The caller has locked q.mu, and this method unlocks it.
func (q *Queue) endConnection(o DetachOptions) {
	if q.closed {
		q.mu.Unlock()
		q.m.wills.publishLate(q, o.Will, true)
		return
	}
	q.expiry = o.Expiry
	if q.expiry == 0 {
		q.absence.will = o.Will
		cause := endDeleted
		if o.IsObserver {
			cause = endObserved
		}
		ending{q, packet.NormalDisconnection, cause}.deleteSession()
		return
	}
	q.trim()
	q.absence.since, q.absence.reason = q.m.clock().Now(), o.Reason
	q.absence.hasDefaultExpiry = o.HasDefaultExpiry
	q.applyDefaultExpiry()
	q.startExpiryTimer()
	var delayed *Will
	if o.Will != nil && o.Will.Delay > 0 {
		delayed = new(*o.Will)
		delayed.Due = q.m.clock().Now().Add(delayed.Delay).UnixMilli()
		q.absence.will = delayed
		q.startWillTimer(delayed.Delay)
	}
	q.mu.Unlock()
	switch {
	case delayed != nil:
		q.m.wills.store(q.id, o.Will, delayed, q.m.logCommit)
	case o.Will != nil:
		q.m.wills.publish(q.id, o.Will)
	}
	q.saveRecord()
	q.offerJobsBack()
}

// detachConsumer removes the connection from the queue and returns it, nil if there was
// none. Waiting messages leave the memory and stay on disk; QoS 0 is discarded.
// The caller has locked q.mu.
func (q *Queue) detachConsumer() *Attachment {
	a := q.att
	if a == nil {
		return nil
	}
	q.att = nil
	q.stopTimers()
	q.backlog.diskBytes = 0
	q.inflight.toSend.Clear()
	memory := &q.backlog.memory
	q.backlog.unloadMemory()
	memory.Filter(func(e *entry) bool {
		if e.qos == 0 && e.isJob() {
			q.finishJob(e, fate.Unavailable)
		} else if e.qos == 0 {
			q.m.unhandled.Inc()
			q.reportLoss(loss.Offline, e.msg)
		}
		return e.qos > 0
	})
	if memory.Len() == 0 {
		memory.Clear()
	}
	q.revokePreassigned()
	if h := q.backlog.blocked; h.len() == 0 {
		q.backlog.blocked = nil
	} else if h.permissions != nil {
		h.permissions = withoutDenials{h.permissions}
	}
	return a
}

// SetWill stores the will, which is published if the connection ends without DISCONNECT.
// done is called once it is on disk.
func (a *Attachment) SetWill(w *Will, done func(error)) { a.q.m.wills.store(a.q.id, nil, w, done) }

// ClearWill deletes the stored will if it is w, because the client has discarded it. With
// nil it deletes the will of a previous connection.
func (a *Attachment) ClearWill(w *Will) { a.q.m.wills.delete(a.q.id, w) }

// stopTimers stops the timers of expiry, will and retry. The caller has locked q.mu.
func (q *Queue) stopTimers() {
	for _, t := range []**time.Timer{&q.absence.expiryTimer, &q.absence.willTimer, &q.retryTimer} {
		if *t != nil {
			(*t).Stop()
			*t = nil
		}
	}
}

// startExpiryTimer starts the timer that ends the session after its expiry interval.
// The caller has locked q.mu.
func (q *Queue) startExpiryTimer() {
	if q.expiry >= message.MaxOwnExpiry {
		return
	}
	end := q.absence.since.Add(time.Duration(q.expiry) * time.Second)
	var timer *time.Timer
	timer = q.m.cfg.Txns.AfterFunc(max(q.m.clock().Until(end), 0), func() {
		remaining := q.m.clock().Until(end) // another node may have shown that the clock was ahead
		if remaining <= 0 && q.onExpiry(&timer) {
			return
		}
		q.lock()
		defer q.mu.Unlock()
		if q.absence.expiryTimer == timer {
			timer.Reset(max(remaining, expiryRetry))
		}
	})
	q.absence.expiryTimer = timer
}

// expiryRetry is the pause before Cluster.ExpireSession is called again.
const expiryRetry = 2 * time.Second

// onExpiry ends the session, and reports whether it did. It does nothing if a client has connected or *timer has been replaced. timer is
// a pointer because q.mu guards that variable.
//
// The registration ends before the queue does. Otherwise a client that is just connecting could be told that its session is present, and
// keep packet identifiers that the next queue uses again.
func (q *Queue) onExpiry(timer **time.Timer) bool {
	isDue := func() bool { return q.absence.expiryTimer == *timer && q.att == nil }
	q.mu.Lock()
	epoch, wasDue := q.epoch, isDue()
	q.mu.Unlock()
	if !wasDue {
		return false
	}
	subs, hasEnded := q.m.cfg.Cluster.ExpireSession(q.id, epoch)
	if !hasEnded {
		return false
	}
	q.endSessionIf(isDue, packet.NormalDisconnection, endDeleted)
	q.m.cfg.Observer.OnExpired(q.id, subs)
	return true
}

// SetDefaultExpiry limits how many more seconds sessions without an expiry of their own stay offline.
// For those that are offline already the time counts from now, so that their clients have a whole
// period to return. The new expiry is stored, so a restart does not begin the period again.
func (m *Manager) SetDefaultExpiry(seconds uint32) {
	if m.defaultExpiry.Swap(seconds) == seconds || seconds == message.NeverExpires {
		return
	}
	for _, q := range m.allQueues() {
		q.mu.Lock()
		changed := q.att == nil && !q.closed && !q.absence.since.IsZero() && q.applyDefaultExpiry()
		if changed {
			if timer := q.absence.expiryTimer; timer != nil {
				timer.Stop()
			}
			q.startExpiryTimer()
		}
		q.mu.Unlock()
		if changed {
			q.saveRecord()
		}
	}
}

// applyDefaultExpiry shortens the expiry of an offline session, and reports whether it did. The caller has locked q.mu.
func (q *Queue) applyDefaultExpiry() bool {
	limit := q.m.defaultExpiry.Load()
	if limit == 0 || q.expiry != message.NeverExpires && !q.absence.hasDefaultExpiry {
		return false
	}
	expiry := max(int64(q.m.clock().Now().Sub(q.absence.since)/time.Second), 0) + int64(limit)
	if expiry >= int64(q.expiry) {
		return false
	}
	q.expiry, q.absence.hasDefaultExpiry = uint32(expiry), true
	return true
}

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
