package queue

import (
	"math"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/steady"
	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// MQTT does not say which of its jobs a client is working on. The queue guesses that from the order of the unanswered packets, so that
// only one job times out, or is blamed for the end of a connection.

// CurrentJob is the job with the earliest unanswered packet of a connection. Two values are equal if the client has made no progress
// with it in between. The zero value stands for no job.
type CurrentJob struct {
	att        *Attachment
	dispatchID ticket.ID
	// order changes with PUBREC, and ahead with each earlier message that is not a job.
	order      uint64
	ahead      int
	extensions uint32
}

// FindCurrentJob returns the oldest job of a group that is the current one on a connection of a member.
func (m *Manager) FindCurrentJob(id message.SessionID, group, filter string) (oldest CurrentJob) {
	for _, q := range m.queuesOf(id) {
		job := q.findCurrentJob(groupKey{group, filter})
		if oldest.att == nil || job.att != nil && job.dispatchID.Time < oldest.dispatchID.Time {
			oldest = job
		}
	}
	return oldest
}

func (q *Queue) findCurrentJob(g groupKey) CurrentJob {
	q.mu.Lock()
	defer q.mu.Unlock()
	isTimed := q.att != nil && !q.att.isPublishing && !q.att.timesOwnJobs
	if !isTimed || q.inflight.turns.begun == 0 {
		return CurrentJob{}
	}
	var first *entry
	all := q.inflight.byID.all()
	for _, e := range all {
		if e.turn == turnBegun && (first == nil || e.order < first.order) {
			first = e
		}
	}
	if first == nil || (groupKey{first.group, first.filter}) != g {
		return CurrentJob{}
	}
	job := CurrentJob{att: q.att, dispatchID: first.job.DispatchID, order: first.order, extensions: first.extensions}
	for _, e := range all {
		if e.order < first.order {
			job.ahead++
		}
	}
	return job
}

// AckTimeout is the reason with which a Consumer is closed because a job is overdue.
const AckTimeout = packet.QuotaExceeded

// TimeOut closes the connection that has the job. isAlive says that the client is still completing other jobs.
func (j CurrentJob) TimeOut(isAlive bool) {
	j.att.q.mu.Lock()
	j.att.timeout = timeoutSilent
	if isAlive {
		j.att.timeout = timeoutAlive
	}
	j.att.q.mu.Unlock()
	j.att.close(AckTimeout)
}

// interruptJobs is called when a connection ends. If the client has failed, it counts an attempt for the job of a declared group that
// the client has probably worked on.
func (a *Attachment) interruptJobs(hasFailed bool, reason string) {
	q := a.q
	if !a.HasUnfinishedJobs() || q.m.groups == nil {
		return
	}
	q.commit(func(tx *txn.Tx) {
		if q.att != a {
			return
		}
		e, d := q.findCulprit()
		if hasFailed {
			a.reportInterruption(tx, e, reason)
		}
		if e != nil && hasFailed {
			a.chargeJob(tx, e, d)
		}
		q.endInterrupted(tx)
	})
}

// endInterrupted keeps the QoS 2 jobs of a group with unconfirmed=dead from being sent again. Some libraries work before PUBREC, and
// their next process would do the job a second time. The caller has locked q.mu.
func (q *Queue) endInterrupted(tx *txn.Tx) {
	for _, e := range q.inflight.entries() {
		if e.qos == 2 && e.state == entrySent && q.stored && q.buriesIfInterrupted(e) {
			q.endJob(tx, e, fate.Interrupted)
		}
	}
}

// buriesIfInterrupted reports whether an entry is a job that this connection has been given, of a group with unconfirmed=dead.
// The caller has locked q.mu.
func (q *Queue) buriesIfInterrupted(e *entry) bool {
	if e.turn != turnBegun || q.m.groups == nil {
		return false
	}
	d := q.m.groups.FindDeclaration(new(e.asStored()))
	return d != nil && d.BuriesUnconfirmed
}

// findCulprit returns the job to blame for the end of the connection, with the declaration of its group, or nil. Only a group with a
// delivery limit or with retries counts attempts. It chooses the oldest job that was sent, but prefers one after its PUBREC, because
// many clients begin their work only at PUBREL. The caller has locked q.mu.
func (q *Queue) findCulprit() (culprit *entry, rules *groupinfo.Declaration) {
	for _, e := range q.inflight.entries() {
		isBehindCulprit := culprit != nil && culprit.state >= e.state
		if e.turn != turnBegun || e.request() != fate.NoRequest || isBehindCulprit {
			continue
		}
		if d := q.m.groups.FindDeclaration(new(e.asStored())); d != nil && (d.DeliveryLimit > 0 || d.HasRetries()) {
			culprit, rules = e, d
		}
	}
	return culprit, rules
}

// endJob removes a job from the window, although its exchange is not over.
func (q *Queue) endJob(tx *txn.Tx, e *entry, event fate.Event) {
	was := *e
	q.finishJob(e, event)
	q.inflight.removeEntry(e)
	q.deleteStored(e.seq)
	q.retireID(tx, &was)
}

// CountFailure records a failed attempt and the time of the next one. rules may be nil.
func CountFailure(tx *txn.Tx, job *msgstore.Job, rules *groupinfo.Declaration) {
	if job.Failures < math.MaxUint16 {
		job.Failures++
	}
	job.Due = 0
	if rules == nil {
		return
	}
	if pause := rules.PauseAfter(int(job.Failures)); pause > 0 {
		job.Due = tx.Time() + ticket.Time(pause.Microseconds())
	}
}

// CorrectDue returns the time of a job's next attempt, also if the clock has been set back since CountFailure. rules may be nil.
func CorrectDue(clock *steady.Clock, job *msgstore.Job, rules *groupinfo.Declaration) ticket.Time {
	if job.Due == 0 || !clock.WasSetBack() {
		return job.Due
	}
	var pause time.Duration
	if rules != nil {
		pause = rules.PauseAfter(int(job.Failures))
	}
	return ticket.Time(clock.CorrectDue(time.UnixMicro(int64(job.Due)), pause).UnixMicro())
}
