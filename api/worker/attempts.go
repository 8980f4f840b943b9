package worker

import (
	"context"
	"errors"
	"slices"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// The causes with which the context of a handler ends.
var (
	errTakenBack = errors.New("the broker has taken it back")
	errOverdue   = errors.New("the job was not acknowledged within the ack timeout")
)

// attempt is one call of the handler.
type attempt struct {
	job *pb.WorkJob
	// link and number say where the result belongs. They change if the job arrives again.
	link   *link
	number uint64

	// extensions is loop.extended, and done belongs to the context of the handler.
	extensions chan<- *attempt
	done       <-chan struct{}

	cancel context.CancelCauseFunc
	cause  error  // nil unless the attempt is canceled
	result result // valid when the attempt has been sent to loop.ended
}

// attemptKey finds the attempt in the context of its handler.
type attemptKey struct{}

func (l *loop) onJob(job *pb.WorkJob) {
	if !l.reuseAttempt(job) {
		l.waiting.Push(job)
	}
}

// reuseAttempt reports whether an earlier attempt answers for a job. The restart of a node thus makes no worker repeat its own work.
func (l *loop) reuseAttempt(job *pb.WorkJob) bool {
	if job.GetIsCopy() && job.GetOriginalId() == "" { // it has the ID of its original, and an operator wants it to be done again
		return false
	}
	if l.late.remove(job.GetId()) { // only once, because an operator may replay the dead letter
		l.link.sendResult(job.GetNumber(), lateResult)
		return true
	}
	if l.completed.has(job.GetId()) {
		l.link.sendResult(job.GetNumber(), result{verdict: completed})
		return true
	}
	a := l.running[job.GetId()]
	if a == nil || a.link == l.link || a.cause != nil { // a crash can leave two copies of a job, so one link can bring both
		return false
	}
	a.link, a.number = l.link, job.GetNumber()
	return true
}

// beginAttempts keeps the order of arrival, because the broker concludes from it when the ack timeout of each job begins.
func (l *loop) beginAttempts(ctx context.Context) {
	l.repeats = slices.DeleteFunc(l.repeats, func(job *pb.WorkJob) bool { return l.placeJob(ctx, job) })
	for l.waiting.Len() > 0 && l.hasRoom() {
		if job := l.waiting.PopFront(); !l.placeJob(ctx, job) {
			l.repeats = append(l.repeats, job)
		}
	}
}

func (l *loop) hasRoom() bool { return !l.isStopping && len(l.running) < l.Concurrency }

// placeJob reports whether a job no longer has to wait. One worker never runs a job twice at once.
func (l *loop) placeJob(ctx context.Context, job *pb.WorkJob) bool {
	if l.reuseAttempt(job) {
		return true
	}
	if l.running[job.GetId()] != nil || !l.hasRoom() {
		return false
	}
	ctx, cancel := context.WithCancelCause(ctx)
	a := &attempt{job: job, link: l.link, number: job.GetNumber(), extensions: l.extended, done: ctx.Done(), cancel: cancel}
	l.running[job.GetId()] = a
	go callHandler(context.WithValue(ctx, attemptKey{}, a), l.handle, newJob(job), func(r result) { // run waits for it
		cancel(nil)
		a.result = r
		l.ended <- a
	})
	return true
}

func newJob(j *pb.WorkJob) *Job {
	p := j.GetProperties()
	job := &Job{
		ID: j.GetId(), OriginalID: j.GetOriginalId(), Topic: j.GetTopic(), Payload: j.GetPayload(), Attempt: int(j.GetAttempt()),
		ReceivedAt: j.GetReceivedAt().AsTime(), ClientID: j.GetClientId(), QoS: byte(j.GetQos()),
		ContentType: p.GetContentType(), ResponseTopic: p.GetResponseTopic(), CorrelationData: p.GetCorrelationData(),
	}
	for _, u := range p.GetUserProperties() {
		job.Properties = append(job.Properties, Property{u.GetName(), u.GetValue()})
	}
	return job
}

// extendAttempt does nothing between two links. The ack timeout starts again anyway when the job comes back.
func (l *loop) extendAttempt(a *attempt) {
	if a.link == l.link {
		l.link.send(&pb.TakeJobsRequest{ExtendedNumber: a.number})
	}
}

// returnWaiting gives back the jobs that have not begun.
func (l *loop) returnWaiting() {
	var numbers []uint64
	for l.waiting.Len() > 0 {
		numbers = append(numbers, l.waiting.PopFront().GetNumber())
	}
	l.link.send(&pb.TakeJobsRequest{ReturnedNumbers: numbers})
}

// cancelAttempt asks the handler to return. It may then skip a part of the work, so its result cannot complete the job.
func (l *loop) cancelAttempt(a *attempt, cause error) {
	if a.cause == nil {
		l.canceled++
		a.cause = cause
		a.cancel(cause)
	}
}

// onOverdue ends one job. It does nothing if the result of the job is already on its way.
func (l *loop) onOverdue(number uint64) {
	for _, a := range l.running {
		if a.link == l.link && a.number == number {
			l.cancelAttempt(a, errOverdue)
			return
		}
	}
	if !l.removeWaiting(number) {
		return
	}
	l.link.sendResult(number, result{text: errOverdue.Error()})
	for _, a := range l.running {
		if a.link != l.link { // it has kept the job from beginning, so it has been running for even longer
			l.cancelAttempt(a, errOverdue)
		}
	}
}

// removeWaiting reports whether the job was waiting.
func (l *loop) removeWaiting(number uint64) bool {
	before := l.waiting.Len() + len(l.repeats)
	l.waiting.Filter(func(job *pb.WorkJob) bool { return job.GetNumber() != number })
	l.repeats = slices.DeleteFunc(l.repeats, func(job *pb.WorkJob) bool { return job.GetNumber() == number })
	return l.waiting.Len()+len(l.repeats) < before
}

func (l *loop) onAttemptEnded(a *attempt) {
	delete(l.running, a.job.GetId())
	r := a.result
	if a.cause != nil {
		l.canceled--
		r = result{text: a.cause.Error(), stack: r.stack}
		if a.result.verdict == completed && errors.Is(a.cause, errOverdue) {
			r = lateResult
		}
	}
	switch r.verdict {
	case stopped: // the job has no result, and returns when the worker leaves
		l.stop(r.failure)
		return
	case completed:
		l.completed.add(a.job.GetId())
	case late:
		l.logFailure(a.job, r)
		if a.link != l.link {
			l.late.add(a.job.GetId())
		}
	case failed, rejected, delayed:
		l.logFailure(a.job, r)
	}
	if a.link == l.link {
		l.link.sendResult(a.number, r)
	}
}

func (l *loop) logFailure(job *pb.WorkJob, r result) {
	attrs := []any{"id", job.GetId(), "topic", job.GetTopic(), "attempt", job.GetAttempt(), "error", r.text}
	if r.verdict == rejected {
		attrs = append(attrs, "rejected", true)
	}
	if r.stack != "" {
		attrs = append(attrs, "stack", r.stack)
	}
	l.Logger.Warn("an attempt failed", attrs...)
}
