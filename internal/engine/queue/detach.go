package queue

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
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
