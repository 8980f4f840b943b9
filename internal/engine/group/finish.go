package group

import (
	"fmt"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/tap"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// When a job leaves the queue of its member, package fate decides what becomes of it. The following functions carry that decision out.

// FinishJob implements queue.Groups. The queue of a member on this node calls it for each job that leaves, whether the member has
// completed the job or not. It frees the job's place in the member's window, applies the fate, and settles the job with its dispatcher. A
// job that returns enters the partition of this node, which need not be the one that has dispatched it.
func (m *Manager) FinishJob(tx *txn.Tx, member message.SessionID, job *msgstore.Stored, end queue.JobEnd) {
	k, id := keyOf(job), job.Entry.Job.DispatchID
	a, p := m.findAccount(tx, member, k), m.findPartition(k)
	dispatched, isKnown := m.closeJob(tx, a, id)
	if dispatched.Topic != 0 && len(job.Entry.Job.Refusers) > 0 {
		tx.Sync() // the next job of the topic is offered to a refuser again, which has to wait until this end is durable
	}
	isConfirmed := end.IsConfirmed()
	if !isConfirmed { // only then does the fate depend on the declaration
		a.declared = m.findDeclaration(k)
	}
	f := fate.Decide(end.Event, end.Job, a.declared)
	p.recordAttempt(tx, f, member, job, &end)
	p.applyFate(tx, f, member.ClientID, job, end)
	if f.Action == fate.Complete {
		a.completed, a.lastAck = a.completed+1, tx.Now()
	}
	hasEndedNormally := isConfirmed || end.Event == fate.Downgraded
	if hasEndedNormally && isKnown {
		a.RecordCompletion(dispatched, a.describeCompletion(tx, job, end.Timing))
	}
	m.settle(tx, id, !hasEndedNormally || a.declared != nil) // the counters of a declared group have to survive a crash
}

// applyFate counts a job that is in no queue or segment, and stores it unless it has ended. member is the client that had it last.
func (p *partition) applyFate(tx *txn.Tx, f fate.Fate, member string, job *msgstore.Stored, end queue.JobEnd) {
	j := &job.Entry.Job
	if f.Action != fate.Forget {
		p.countIfUncounted(tx, j)
	}
	if f.IsFailure {
		queue.CountFailure(tx, j, p.m.findDeclaration(p.key))
	}
	if f.IsUnconfirmed {
		p.countUnconfirmed(tx, end.Event, member)
	}
	if f.Reason == groupinfo.ReasonUnconfirmed {
		end.Error = describeUnconfirmed(end.Event)
	}
	if f.ExcludesMember {
		j.Refusers = append(slices.Clip(j.Refusers), dispatch.Hash(member))
		j.IsTooLarge = j.IsTooLarge || end.Event == fate.TooLarge
	}
	if tracer := p.m.cfg.Tracer; tracer != nil {
		traceFate(tracer, f, member, job.Message)
	}
	if p.m.cfg.Tap.IsOn() && member != "" {
		p.traceResult(f, member, job, end.Error)
	}
	switch f.Action {
	case fate.Complete:
		p.count(tx).Completed++
	case fate.Return:
		p.m.returned.Inc()
		p.addReturned(tx, job, end.Deferral)
	case fate.Retry:
		p.m.retried.Inc()
		j.WasRefused, j.IsBound = true, false
		p.keepLastFailure(j, member, &end)
		p.addReturned(tx, job, end.Deferral)
	case fate.Bury:
		p.bury(tx, job, msgstore.Death{Reason: f.Reason, Member: member, Code: end.Code, Error: end.Error})
	case fate.Drop:
		p.count(tx).Dropped++
	case fate.Cancel:
		p.count(tx).Cancelled++
	case fate.Forget:
	}
}

func traceFate(tracer Tracer, f fate.Fate, member string, job *message.Message) {
	switch f.Action {
	case fate.Return, fate.Retry:
		tracer.OnReturned(member, job)
	case fate.Complete, fate.Bury, fate.Drop, fate.Cancel:
		tracer.OnEnded(member, job)
	case fate.Forget:
	}
}

// traceResult tells the trace of a topic how a job has left a member.
func (p *partition) traceResult(f fate.Fate, member string, job *msgstore.Stored, errorText string) {
	var result string
	switch f.Action {
	case fate.Complete:
		result = "completed"
	case fate.Return:
		result = "returned"
	case fate.Retry:
		result = "failed, to be tried again"
	case fate.Bury:
		result = "a dead letter with the reason " + f.Reason
	case fate.Cancel:
		result = "cancelled"
	case fate.Drop, fate.Forget: // the loss is reported, or another node has the job
		return
	}
	if errorText != "" {
		result += fmt.Sprintf(": %q", errorText)
	}
	if record := p.m.cfg.Tap.Begin(job.Message, message.Sender{}); record != nil {
		record.JobID, record.Content = job.Entry.Job.FindID(job.Message).String(), nil
		record.AddReceiver(tap.Receiver{Kind: tap.Group, Name: p.key.Name, Filter: p.key.Filter})
		record.AddReceiver(tap.Receiver{Kind: tap.Session, Name: member})
		record.End(tap.Answered, result)
	}
}

// discard ends a job that has left its segment because no member will get it.
func (p *partition) discard(tx *txn.Tx, it *disklist.Item, why loss.Reason) {
	p.m.cfg.Queues.CountJobDiscarded(why)
	end, member := queue.JobEnd{Job: fate.Job{Stage: fate.Unwanted}}, ""
	switch why {
	case loss.TooLarge:
		end.Event, member = fate.TooLarge, p.findLastRefuser(&it.Entry.Job)
	case loss.NotAuthorized:
		end.Event = fate.Forbidden
	case loss.NoMember:
		end.Event = fate.Abandoned
		if p.isDeleted {
			end.Event = fate.Deleted
		}
	default:
		end.Event = fate.Deleted
	}
	if f := fate.Decide(end.Event, end.Job, p.declared); f.Action == fate.Drop {
		p.drop(tx, it, why) // no queue has reported the loss
	} else {
		p.applyFate(tx, f, member, &it.Stored, end)
		tx.Answer(it.TakeDone())
	}
}

// IsBound reports whether a job that may have reached its member must not go to another one [MQTT-4.8.2-5]. That is so unless the job was
// sent at QoS 1, which may repeat. A built-in member gets every job at QoS 1.
func IsBound(job *msgstore.Stored) bool {
	member := message.SessionID{ClientID: job.Entry.To.ClientID}
	return min(job.Entry.QoS, job.Message.QoS) != 1 && !member.Has(message.ReportsResults)
}

// legacyRun is the run in the address of a job that 0.4.0 has sent to a node of the release before it. Such a job can still be in
// an outbox. The run of a process is always odd.
const legacyRun = 2

// OnUndelivered implements outbox.Groups. It takes back a job from an outbox, usually because its member has ended. mayHaveArrived says
// that an offer of the job has no answer. A durable member may then have done the job, so a search first looks for its ticket on all
// nodes; see searchNodes.
func (m *Manager) OnUndelivered(tx *txn.Tx, from outbox.Target, job *msgstore.Stored, mayHaveArrived bool) {
	kind := from.Kind
	if kind == outbox.ToGroups && job.Entry.To.Run() == legacyRun {
		mayHaveArrived = false // that node did not settle its jobs when it stopped, so a repetition is better than a loss
	}
	mayBeInDurableQueue := kind == outbox.ToSession && mayHaveArrived
	isSearch := kind == outbox.ToGroups && job.Entry.To.IsSearch()
	needsSearch := mayBeInDurableQueue || isSearch
	if !needsSearch {
		m.recoverJob(tx, job, mayHaveArrived)
	} else if !m.searchNodes(tx, *job) {
		job.Entry.AsSearch().End()
		m.recoverJob(tx, job, true)
	}
}

// recoverJob handles a job whose member has ended without reporting on it, or that PassOn has sent to a node that is gone. The job
// returns to the partition, unless it is bound and may have reached its member. It then becomes a dead letter.
func (m *Manager) recoverJob(tx *txn.Tx, job *msgstore.Stored, mayHaveArrived bool) {
	k, member, end := keyOf(job), job.Entry.To.ClientID, queue.JobEnd{Event: fate.Unavailable}
	if member != "" && mayHaveArrived && IsBound(job) {
		m.lost.Inc()
		end.Job.Stage = fate.Bound
	}
	m.findPartition(k).applyFate(tx, fate.Decide(end.Event, end.Job, m.findDeclaration(k)), member, job, end)
}

// keepLastFailure keeps a member's answer with a job that will be tried again.
func (p *partition) keepLastFailure(j *msgstore.Job, member string, end *queue.JobEnd) {
	if p.m.isFinalized() {
		j.LastFailure = &msgstore.Failure{Member: member, Error: end.Error, Code: end.Code}
	}
}

// The following functions count and log the jobs that may not have been done.

// describeUnconfirmed returns the error for the dead letter of an unconfirmed job.
func describeUnconfirmed(e fate.Event) string {
	switch e {
	case fate.Downgraded:
		return groupinfo.DowngradedText
	case fate.Acknowledged:
		return groupinfo.CompletedText
	case fate.Interrupted:
		return groupinfo.InterruptedText
	default:
		return ""
	}
}

// isExpendable reports whether a job is a dead letter that may use only the room that others leave.
func (p *partition) isExpendable(j *msgstore.Job) bool {
	isInterrupted := j.Death != nil && j.Death.Reason == groupinfo.ReasonUnconfirmed && j.Death.Error != groupinfo.DowngradedText
	if !isInterrupted {
		return false
	}
	d := p.m.findDeclaration(p.key)
	return d != nil && d.DropsOldUnconfirmed
}

func (p *partition) countUnconfirmed(tx *txn.Tx, e fate.Event, member string) {
	p.count(tx).Unconfirmed++
	if e != fate.Downgraded {
		p.m.unconfirmed.Inc()
		p.unlogged.interrupted++
		return
	}
	p.m.downgraded.Inc()
	p.downgraded++
	p.unlogged.downgraded.jobs++
	p.unlogged.downgradedFor = member
}

// unlogged has the unconfirmed jobs that the log has not mentioned yet.
type unlogged struct {
	interrupted          int
	downgraded, expended reminder
	// downgradedFor is the client id of the member that got the last downgraded job.
	downgradedFor string
}

// reminder limits the warnings about a condition that can apply to every job for months.
type reminder struct {
	jobs      int
	notBefore time.Time
}

const reminderInterval = 10 * time.Minute

// takeDue returns the number of jobs for a warning, or 0 if none is due.
func (r *reminder) takeDue(now time.Time) int {
	jobs := r.jobs
	if jobs == 0 || now.Before(r.notBefore) {
		return 0
	}
	*r = reminder{notBefore: now.Add(reminderInterval)}
	return jobs
}

func (p *partition) logUnconfirmed(now time.Time) {
	log, u := p.m.cfg.Logger, &p.unlogged
	if u.interrupted > 0 {
		log.Warn("the exchange of some QoS 2 jobs was interrupted, so their work may not have been done",
			"group", p.key.String(), "jobs", u.interrupted)
		u.interrupted = 0
	}
	if jobs := u.downgraded.takeDue(now); jobs > 0 {
		log.Warn("jobs were sent at QoS 0, so their work may not have been done; make the worker subscribe with QoS 1 or 2",
			"group", p.key.String(), "client", u.downgradedFor, "jobs", jobs)
	}
	if jobs := u.expended.takeDue(now); jobs > 0 {
		log.Warn("the oldest unconfirmed jobs were deleted, because of max_dead_letters, max_dead_letter_bytes or a lack of disk space",
			"group", p.key.String(), "jobs", jobs)
	}
}

// The following functions measure the attempts of the members on this node. Nothing here is stored, or affects the fate of a job.

// recordAttempt measures the attempt with which a job has left its member. It must precede applyFate, which counts the job's failure.
func (p *partition) recordAttempt(tx *txn.Tx, f fate.Fate, member message.SessionID, job *msgstore.Stored, end *queue.JobEnd) {
	isInterrupted := f.IsUnconfirmed && end.Event != fate.Downgraded
	if f.Action == fate.Complete && !isInterrupted {
		a := p.openAttempts()
		a.LastSuccess = tx.Now()
		j := &job.Entry.Job
		observeTimes(tx, a, j, end.Timing.BegunAt, j.Failures == 0, job.Entry.QoS > 0)
		return
	}
	// The timeout of an MQTT client has been reported with the end of its connection.
	if f.IsFailure || end.Event == fate.TimedOut && member.Has(message.ReportsResults) {
		p.recordFailure(tx, member, job, describeFailure(end))
	}
}

func describeFailure(end *queue.JobEnd) queue.FailedAttempt {
	failed := queue.FailedAttempt{Cause: groupinfo.CauseRejected, Error: end.Error, BegunAt: end.Timing.BegunAt, IsCharged: true}
	switch {
	case end.Job.Request == fate.WantsRetry:
		failed.Cause = groupinfo.CauseError
	case end.Event == fate.TimedOut:
		failed.Cause = groupinfo.CauseTimeout
	}
	if failed.Error == "" && end.Code != 0 {
		failed.Error = fmt.Sprintf("reason code 0x%02X", end.Code)
	}
	return failed
}

// OnAttemptFailed implements queue.Groups.
func (m *Manager) OnAttemptFailed(tx *txn.Tx, member message.SessionID, job *msgstore.Stored, failed queue.FailedAttempt) {
	m.findPartition(keyOf(job)).recordFailure(tx, member, job, failed)
}

func (p *partition) recordFailure(tx *txn.Tx, member message.SessionID, job *msgstore.Stored, failed queue.FailedAttempt) {
	a, j := p.openAttempts(), &job.Entry.Job
	observeTimes(tx, a, j, failed.BegunAt, j.Failures == 0 && failed.IsCharged, true)
	a.CountFailure(groupinfo.Failure{At: tx.Now(), Cause: failed.Cause, ClientID: member.ClientID, Error: failed.Error})
	switch {
	case j.Failures > 0: // the time of its first failure is not stored
		a.AddEvidence(j.FindID(job.Message), p.m.toWall(j.Since))
	case !failed.MayBeRestart:
		a.AddEvidence(j.FindID(job.Message), tx.Now())
	}
}

// observeTimes adds an attempt that ends now to the histograms. The broker does not see the end of the work on a job of QoS 0.
func observeTimes(tx *txn.Tx, a *groupinfo.Attempts, j *msgstore.Job, begunAt monotonic.Instant, isFirst, isAnswered bool) {
	if begunAt == 0 { // another process has sent the job
		return
	}
	run := monotonic.Of(tx.Now()).Sub(begunAt).Microseconds()
	if isAnswered {
		a.Run.Observe(run)
	}
	if isFirst {
		a.Wait.Observe(int64(tx.Time()-j.Since) - run)
	}
}

// openAttempts allocates the figures at their first use, because many partitions have no member on this node.
func (p *partition) openAttempts() *groupinfo.Attempts {
	if p.attempts == nil {
		p.attempts = new(groupinfo.Attempts)
	}
	return p.attempts
}

// copyAttempts returns the figures for a reader outside of the transaction, or nil.
func (p *partition) copyAttempts() *groupinfo.Attempts {
	if p.attempts == nil {
		return nil
	}
	return new(*p.attempts)
}
