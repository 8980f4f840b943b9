package worker

import (
	"cmp"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/plugin/worker/blame"
)

const (
	// firstPause is the shortest time between two tries during an outage, apart from jitter.
	firstPause = 100 * time.Millisecond
	// LongestPause is the longest such time.
	LongestPause = 15 * time.Second
	// longestWait limits the pause that a target can ask for.
	longestWait = time.Hour
)

// Holder ends the jobs that a worker holds. *Member implements it.
type Holder interface {
	Complete(jobs ...*Job)
	Retry(job *Job, reason string, d Deferral)
	Reject(job *Job, reason string)
	Return(job *Job, d Deferral)
	ReportFailure(job *Job, reason string)
	DeleteEnded(jobs []*Job) []*Job
}

// Pacer chooses the jobs that a worker attempts, and ends them as package blame decides. While the target is at fault, it allows only
// one try at a time, with growing pauses. It is not safe for concurrent use.
type Pacer struct {
	judge  *blame.Judge
	holder Holder
	// keepsOrder selects the rules of order.go, and only then does running have the unfinished attempts.
	keepsOrder bool
	running    []*Attempt
	// waiting has the received jobs that are in no attempt.
	waiting []*Job
	// outage is nil unless the target is at fault.
	outage *Outage
}

// Outage is a time in which the target is at fault.
type Outage struct {
	Began, NextTry time.Time
	// BusyUntil is the end of the pause that the target has asked for.
	BusyUntil time.Time
	// Pauses counts the pauses so far, including the present one.
	Pauses int
	// Cause is the last error.
	Cause error

	try    *Attempt // nil between two tries
	search search
}

// Attempt is one request, transaction or run of a program.
type Attempt struct {
	Jobs []*Job
	// IsFull says that the limit has kept further jobs out.
	IsFull bool
	ticket blame.Attempt
	// isScheduled marks a try that has waited for the end of a pause.
	isScheduled bool
}

// Limit is the largest size of an attempt. A single job may exceed Bytes, which applies to the sum of Job.Size.
type Limit struct{ Jobs, Bytes int }

// NewPacer returns the Pacer for a worker that makes up to parallel attempts at once.
func NewPacer(parallel int) *Pacer { return &Pacer{judge: blame.NewJudge(parallel)} }

// KeepOrder makes the Pacer keep the order of each topic. Its members must have Options.KeepsOrder.
func (p *Pacer) KeepOrder() { p.keepsOrder = true }

// Attach begins a membership, or with nil ends it. The evidence from earlier memberships still applies.
func (p *Pacer) Attach(h Holder) {
	p.holder = h
	p.waiting, p.running = nil, nil
	p.judge.ForgetWatched()
	if p.outage != nil {
		p.outage.try = nil
	}
}

// Add takes jobs that have arrived.
func (p *Pacer) Add(jobs []*Job) { p.waiting = append(p.waiting, p.deleteRecalled(jobs)...) }

// HasJobs reports whether any job waits for an attempt.
func (p *Pacer) HasJobs() bool { return len(p.waiting) > 0 }

// ReturnJobs gives the waiting jobs back to the group.
func (p *Pacer) ReturnJobs() {
	for p.HasJobs() {
		p.deferJob(p.takeJob(0), Deferral{})
	}
}

// Outage returns nil unless the target is at fault. The caller must not change the result.
func (p *Pacer) Outage() *Outage { return p.outage }

// IsUnreachable reports whether the target fails before it sees a message.
func (p *Pacer) IsUnreachable() bool { return p.judge.Fault() == blame.Unreachable }

// AwaitTry returns a channel that has a value when Begin should be called again. It is nil if only a job or a result can change that.
func (p *Pacer) AwaitTry() <-chan time.Time {
	if p.outage == nil || !p.mayTry() {
		return nil
	}
	return time.After(time.Until(p.outage.NextTry))
}

func (p *Pacer) mayTry() bool { return p.outage.try == nil && len(p.running) == 0 && p.HasJobs() }

// Begin returns the next attempt, or nil if none may begin now.
func (p *Pacer) Begin(limit Limit) *Attempt {
	a, now := &Attempt{}, time.Now()
	if p.outage == nil {
		a.Jobs, a.IsFull = p.takeBatch(limit, now)
	} else if job, isScheduled := p.takeTry(now); job != nil {
		a.Jobs, a.isScheduled = []*Job{job}, isScheduled
		p.outage.try = a
	}
	if len(a.Jobs) == 0 {
		return nil
	}
	a.ticket = p.judge.Begin(now)
	begunAt := monotonic.Of(now)
	for _, job := range a.Jobs {
		job.begunAt = begunAt
	}
	if p.keepsOrder {
		p.running = append(p.running, a)
	}
	return a
}

// Watch keeps the topic of an attempt from occupying the worker while the attempt hangs. The attempt must have a time limit.
func (p *Pacer) Watch(a *Attempt) {
	if len(a.Jobs) == 1 {
		p.judge.Watch(a.ticket, a.Jobs[0].describe())
	}
}

func (p *Pacer) takeJob(i int) *Job {
	job := p.waiting[i]
	copy(p.waiting[1:], p.waiting[:i])
	p.waiting[0], p.waiting = nil, p.waiting[1:] // the payload can be large
	return job
}

func (p *Pacer) takeBatch(limit Limit, now time.Time) (batch []*Job, isFull bool) {
	busy, admitted := p.listBusyTopics(), topicSet{}
	var passed []*Job
	defer func() { p.waiting = slices.Insert(p.waiting, 0, passed...) }()
	for size := 0; p.HasJobs(); {
		if busy.has(p.waiting[0]) {
			passed = append(passed, p.takeJob(0))
			continue
		}
		m := p.waiting[0].describe()
		goesAlone := p.judge.NeedsIsolation(m)
		isFull = len(batch) == limit.Jobs || size+p.waiting[0].Size() > limit.Bytes
		if len(batch) > 0 && (goesAlone || isFull) {
			return batch, isFull
		}
		job := p.takeJob(0)
		if !admitted.has(job) { // deferring a later job of a topic would recall those in the batch
			if pause := p.judge.Admit(m, now); pause > 0 {
				p.deferJob(job, Deferral{Pause: pause})
				continue
			}
		}
		if goesAlone {
			return []*Job{job}, false
		}
		if p.keepsOrder {
			admitted.add(job)
		}
		batch, size = append(batch, job), size+job.Size()
	}
	return batch, len(batch) == limit.Jobs
}

// takeTry returns the job that shows whether the outage has ended, or nil.
func (p *Pacer) takeTry(now time.Time) (job *Job, isScheduled bool) {
	o := p.outage
	if !p.mayTry() {
		return nil, false
	}
	candidates := p.listCandidates()
	if i := slices.IndexFunc(candidates, func(j *Job) bool { return p.judge.IsPromising(j.describe()) }); i >= 0 {
		return p.takeJob(slices.Index(p.waiting, candidates[i])), false
	}
	if now.Before(o.NextTry) {
		return nil, false
	}
	if o.Pauses < firstSearch || p.IsUnreachable() {
		job = slices.MinFunc(candidates, func(a, b *Job) int {
			return cmp.Compare(p.judge.MeasureDoubt(a.describe()), p.judge.MeasureDoubt(b.describe()))
		})
	} else if job = p.searchBacklog(now); job == nil {
		return nil, false
	}
	if now.Before(o.BusyUntil) { // the job is not promising, so the target's request applies to it
		o.beginPause(now)
		return nil, false
	}
	return p.takeJob(slices.Index(p.waiting, job)), true
}

// Finish ends the jobs of an attempt, or keeps them for another. Each outcome other than Stored must have an error. Finish returns the
// number of jobs that were charged a failed attempt.
func (p *Pacer) Finish(a *Attempt, outcomes []blame.Outcome) (charged int) {
	jobs, outcomes := p.omitFollowers(a.Jobs, outcomes)
	messages := make([]blame.Message, len(jobs))
	for i, job := range jobs {
		messages[i] = job.describe()
	}
	decisions := p.judge.Decide(a.ticket, time.Now(), messages, outcomes)
	stored := make([]*Job, 0, len(jobs))
	for i, d := range decisions { // these come first, because the return of an earlier job would recall them
		switch d.Action {
		case blame.Complete:
			stored = append(stored, jobs[i])
		case blame.Bury:
			p.holder.Reject(jobs[i], outcomes[i].Err.Error())
		default:
		}
	}
	p.holder.Complete(stored...)
	p.reportUncharged(jobs, outcomes, decisions)
	var kept []*Job
	var cause blame.Outcome
	for i, d := range decisions {
		job, deferral := jobs[i], Deferral{Pause: min(d.Pause, longestWait), GoesLast: d.GoesLast}
		switch d.Action {
		case blame.Complete, blame.Bury:
		case blame.Charge:
			charged++
			p.holder.Retry(job, outcomes[i].Err.Error(), deferral)
		case blame.Postpone:
			cause = outcomes[i]
			p.holder.Return(job, deferral)
		case blame.Keep:
			cause = outcomes[i]
			kept = append(kept, job)
		}
	}
	if len(stored) < len(a.Jobs) {
		p.keepJobs(a, kept)
	}
	p.Withdraw(a)
	p.followJudge(cause, a.isScheduled)
	return charged
}

// reportUncharged reports one failure for an attempt of which some jobs have failed without being charged, as they do in an outage.
func (p *Pacer) reportUncharged(jobs []*Job, outcomes []blame.Outcome, decisions []blame.Decision) {
	for i, d := range decisions {
		isUncharged := d.Action == blame.Postpone || d.Action == blame.Keep
		if isUncharged && !outcomes[i].IsTooLarge {
			p.holder.ReportFailure(jobs[i], outcomes[i].Err.Error())
			return
		}
	}
}

// Withdraw ends an attempt that says nothing about the target. The caller ends its jobs.
func (p *Pacer) Withdraw(a *Attempt) {
	p.running = slices.DeleteFunc(p.running, func(other *Attempt) bool { return other == a })
	if p.outage != nil && p.outage.try == a {
		p.outage.try = nil
	}
}

// RecordTest takes the result of a try without a job. nil ends the outage.
func (p *Pacer) RecordTest(err error) {
	if err != nil {
		p.judge.MarkUnreachable()
	} else {
		p.judge.ClearFault()
	}
	p.followJudge(blame.Outcome{Err: err}, true)
}

// followJudge begins, continues or ends the outage.
func (p *Pacer) followJudge(cause blame.Outcome, needsPause bool) {
	if p.judge.Fault() == blame.NoFault {
		p.outage = nil
		return
	}
	now := time.Now()
	if p.outage == nil {
		p.outage, needsPause = &Outage{Began: now}, true
	}
	o := p.outage
	o.Cause = cmp.Or(cause.Err, o.Cause)
	if needsPause {
		o.beginPause(now)
	}
	if until := now.Add(min(cause.Wait, longestWait)); until.After(o.BusyUntil) {
		o.BusyUntil = until
	}
	if !p.judge.IsNarrow() && o.BusyUntil.After(o.NextTry) { // otherwise the search for other topics goes on
		o.NextTry = o.BusyUntil
	}
}

func (o *Outage) beginPause(now time.Time) {
	o.Pauses++
	o.NextTry, o.search = now.Add(backoff.Jitter(backoff.After(o.Pauses, firstPause, LongestPause))), search{}
	if now.Before(o.BusyUntil) && o.BusyUntil.Before(o.NextTry) {
		o.NextTry = o.BusyUntil
	}
}

const (
	// firstSearch is the pause after which tries look beyond the jobs in flight. A shorter outage leaves the order of the backlog alone.
	firstSearch = 4
	// These limit one search, because the group writes each job that it passes. The next search continues from there.
	maxSearchJobs  = 2048
	maxSearchBytes = 32 << 20
	maxSearchTime  = 2 * time.Second
)

// search looks for a job that may succeed although those at the front of the backlog fail. It sends each job to the end of the backlog,
// so it works with any window. When the jobs come round again, it stops at the best one.
type search struct {
	began       time.Time
	jobs, bytes int
	passed      map[string]int // by ID
	best        candidate
}

type candidate struct {
	doubt      int
	receivedAt time.Time
}

// isBetter prefers the job that has failed less, and then the newer one.
func (c candidate) isBetter(other candidate) bool {
	return c.doubt < other.doubt || c.doubt == other.doubt && c.receivedAt.After(other.receivedAt)
}

// searchBacklog returns the waiting job at which the search stops, or nil if it needs more jobs.
func (p *Pacer) searchBacklog(now time.Time) *Job {
	s := &p.outage.search
	if s.passed == nil {
		s.began, s.passed = now, map[string]int{}
	}
	for p.HasJobs() {
		job := p.waiting[0]
		c := candidate{p.judge.MeasureDoubt(job.describe()), job.ReceivedAt}
		isBest := s.passed[job.ID] == 1 && !s.best.isBetter(c)
		isBestGone := s.passed[job.ID] > 1
		isAtLimit := s.jobs >= maxSearchJobs || s.bytes >= maxSearchBytes || now.Sub(s.began) >= maxSearchTime
		if isBest || isBestGone || isAtLimit {
			return job
		}
		if s.jobs == 0 || c.isBetter(s.best) {
			s.best = c
		}
		s.passed[job.ID]++
		s.jobs, s.bytes = s.jobs+1, s.bytes+len(job.Payload)
		p.deferJob(p.takeJob(0), Deferral{GoesLast: true})
	}
	return nil
}
