package queue

import (
	"math"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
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

// When a connection fails, the broker can only guess which job was at fault. That job may become a suspect, whose next attempt is the
// only job of its client.
//
// For example, a worker runs the QoS 2 jobs 1 to 5 in parallel, and job 3 crashes it. Job 1 is blamed, is sent alone, and succeeds. Once
// job 3 has been blamed and is sent alone, each further crash is certainly its own. So a job is given up only for a failure of its own,
// unless its group allows only one attempt.

// isSuspect reports whether a job has to be sent alone. That is so after a failure, unless Job.WasRefused says that the failure has
// harmed no other job. A member sets that flag by refusing the job, and chargeJob sets it for a harmless failure.
func (e *entry) isSuspect() bool { return e.job.Failures > 0 && !e.job.WasRefused }

// isolation says whether a suspect keeps the other jobs of a connection waiting.
type isolation byte

const (
	isolationNone isolation = iota
	// isolationAwaited: a suspect is parked until the client has finished the jobs before it.
	isolationAwaited
	// isolationActive: the client has a suspect.
	isolationActive
)

// timeout says whether the ack timeout has closed a connection.
type timeout byte

const (
	timeoutNone timeout = iota
	// timeoutSilent: any of its jobs may have stopped the whole client.
	timeoutSilent
	// timeoutAlive: the client was completing other jobs, so the overdue one hangs by itself.
	timeoutAlive
)

// chargeJob counts an attempt for the job that findCulprit has chosen. The caller has locked q.mu.
func (a *Attachment) chargeJob(tx *txn.Tx, e *entry, rules *groupinfo.Declaration) {
	q := a.q
	wasAlone, wasFirst, wasLast := q.inflight.turns.begun == 1, e.job.Failures == 0, fate.IsLastAttempt(e.job.Failures, rules)
	hasHung := a.timeout == timeoutAlive || a.timeout != timeoutNone && wasAlone
	isCertain := wasAlone || hasHung
	if wasLast && !wasFirst && !isCertain {
		e.job.WasRefused = false // the last attempt is repeated alone
		q.updateStored(e)
		return
	}
	CountFailure(tx, &e.job, rules)
	if wasLast {
		q.endJob(tx, e, fate.Exhausted)
		return
	}
	// One failure is usually a restart. If there is another, the other jobs of a QoS 1 member only return to their group.
	isHarmless := hasHung || wasFirst && !fate.IsLastAttempt(e.job.Failures, rules)
	e.job.WasRefused = isHarmless && e.qos < 2 && !a.takesBoundJobs
	q.updateStored(e)
}

// Some failures do not make a job leave its member. They are reported separately, so that the groups can show them to operators.

// FailedAttempt describes an attempt that has failed.
type FailedAttempt struct {
	Cause groupinfo.Cause
	// Error may be empty.
	Error string
	// BegunAt is JobTiming.BegunAt.
	BegunAt monotonic.Instant
	// IsCharged: the attempt counts against the delivery limit.
	IsCharged bool
	// MayBeRestart: the connection that has ended had completed other jobs, as that of a healthy worker in a deployment has.
	MayBeRestart bool
}

// reportInterruption reports one failed attempt for a connection that has failed. culprit is nil if no job is charged for it.
// The caller has locked q.mu.
func (a *Attachment) reportInterruption(tx *txn.Tx, culprit *entry, reason string) {
	q, e := a.q, culprit
	if e == nil {
		e = q.findOldestBegun()
	}
	if e == nil {
		return
	}
	failed := FailedAttempt{Cause: groupinfo.CauseTimeout, BegunAt: e.timing.BegunAt, IsCharged: culprit != nil}
	if a.timeout == timeoutNone {
		failed.Cause, failed.Error = groupinfo.CauseDisconnect, reason
		failed.MayBeRestart = a.hasCompletedJob
	}
	q.m.groups.OnAttemptFailed(tx, q.sessionID(), new(e.asStored()), failed)
}

// findOldestBegun skips the jobs with a request, whose failure is reported when they leave. The caller has locked q.mu.
func (q *Queue) findOldestBegun() *entry {
	for _, e := range q.inflight.entries() {
		if e.turn == turnBegun && e.request() == fate.NoRequest {
			return e
		}
	}
	return nil
}

// ReportFailure is for a built-in member whose attempt has failed, but which does not blame the job.
func (a *Attachment) ReportFailure(pid uint16, errorText string, begunAt monotonic.Instant) {
	q := a.q
	q.commit(func(tx *txn.Tx) {
		if q.att != a {
			return
		}
		if e := q.inflight.byID.find(pid); e != nil && e.isJob() {
			failed := FailedAttempt{Cause: groupinfo.CauseError, Error: errorText, BegunAt: begunAt}
			q.m.groups.OnAttemptFailed(tx, q.sessionID(), new(e.asStored()), failed)
		}
	})
}
