package sink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/plugin/worker"
)

const (
	// idleTime is the time without jobs after which a test takes the place of a try.
	idleTime = time.Second
	// idleTests is the number of passed tests that end an outage which only messages have shown. The jobs have then been completed
	// on another node, or deleted. A single test is not enough, because another node may be holding them for a moment.
	idleTests = 5
)

// shift is the work of a runner during one membership in the group. The runner's goroutine decides everything, and other
// goroutines only wait for the group or the target.
type shift struct {
	*runner
	member Member
	// calls counts the writes and tests in progress.
	calls   int
	results chan result
	calm    calmPeriod
	// idleSince is the time of the last arrival or result, and passedTests the number of tests since the last arrival.
	idleSince   time.Time
	passedTests int
}

// result is the end of a write, or of a test if it has no attempt.
type result struct {
	attempt  *worker.Attempt
	outcomes []Outcome
	// took is 0 if the write has outlasted an outage, because its time then says nothing about its size.
	took     time.Duration
	slowdown string
	testErr  error
}

func newShift(r *runner, member Member) *shift {
	return &shift{runner: r, member: member, results: make(chan result), calm: newCalmPeriod(), idleSince: time.Now()}
}

// work delivers jobs until ctx or the membership ends, or an outage lasts so long that other nodes should get the jobs. It then
// leaves the group, which returns the remaining jobs without a failed attempt.
func (s *shift) work(ctx, writes context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	writes, abort := context.WithCancel(writes)
	s.pacer.Attach(s.member)
	defer s.pacer.Attach(nil)
	arrivals := make(chan []*Job)
	var receiver sync.WaitGroup
	receiver.Go(func() {
		if s.receiveJobs(ctx, arrivals); ctx.Err() == nil { // the jobs have returned, so their results no longer count
			abort()
			cancel()
		}
	})
	s.deliverJobs(ctx, writes, arrivals)
	cancel()
	for s.calls > 0 {
		s.applyResult(ctx, writes, <-s.results)
	}
	receiver.Wait()
	abort()
	s.member.Leave()
}

func (s *shift) receiveJobs(ctx context.Context, arrivals chan<- []*Job) {
	for {
		jobs, err := s.member.Receive(ctx, s.window())
		if err != nil {
			return
		}
		select {
		case arrivals <- jobs:
		case <-ctx.Done():
			return
		}
	}
}

func (s *shift) deliverJobs(ctx, writes context.Context, arrivals <-chan []*Job) {
	checks := time.NewTicker(calmCheckInterval)
	defer checks.Stop()
	for ctx.Err() == nil {
		nextTry := s.startWrites(writes)
		select {
		case jobs := <-arrivals:
			s.pacer.Add(jobs)
			s.idleSince, s.passedTests = time.Now(), 0
		case <-nextTry:
		case <-checks.C:
			s.calm.recordCheck(s.status.read().State == groupinfo.SinkRunning && s.set.cfg.AreAllNodesUp())
		case <-s.awaitTest():
			s.calls++
			go func() { s.results <- result{testErr: s.testTarget(ctx)} }()
		case r := <-s.results:
			s.applyResult(ctx, writes, r)
			isLong := s.outage != nil && s.outage.NextTry.Sub(s.outage.Began) > holdLimit && time.Now().Before(s.outage.NextTry)
			if isLong && s.calls == 0 && s.pacer.HasJobs() {
				return
			}
		case <-ctx.Done():
		}
	}
}

// awaitTest returns nil unless the sink has an outage, and no job with which to try the target.
func (s *shift) awaitTest() <-chan time.Time {
	if s.outage == nil || s.calls > 0 || s.pacer.HasJobs() {
		return nil
	}
	return time.After(max(time.Until(s.outage.NextTry), time.Until(s.outage.BusyUntil), idleTime-time.Since(s.idleSince)))
}

// startWrites returns the channel of Pacer.AwaitTry, or nil if there is no room for another write.
func (s *shift) startWrites(writes context.Context) <-chan time.Time {
	for s.calls < s.definition.Parallel {
		a := s.pacer.Begin(worker.Limit{Jobs: s.definition.Batch, Bytes: s.size.bytes})
		if a == nil {
			return s.pacer.AwaitTry()
		}
		s.calls++
		s.status.writes.Inc()
		s.pacer.Watch(a)
		control := &Control{KeepsOrder: s.isOrdered, MayForget: s.calm.isLong(), Interrupted: writes.Done()}
		go func() { s.results <- s.writeJobs(writes, a, control) }()
	}
	return nil
}

// writeJobs returns an outcome for each job, with an error that operators may see.
func (s *shift) writeJobs(ctx context.Context, a *worker.Attempt, control *Control) result {
	began := time.Now()
	control.onSlow = func(cause string) { s.status.setSlowdown(cmp.Or(cause, describeSlowWrite(a, time.Since(began)))) }
	control.onUpkeep = s.status.setUpkeep
	control.ReportOutage = func(cause error) {
		if text := describeError(cause); s.status.recordStall(a, text) {
			s.log.Warn(outageWarning, "error", text)
		}
	}
	ctx, stop := control.startTimeout(ctx, s.definition.Timeout)
	batch := make([]Job, len(a.Jobs))
	for i, job := range a.Jobs {
		batch[i] = *job
	}
	outcomes := make([]Outcome, len(batch))
	copy(outcomes, s.target.Write(ctx, batch))
	for i, o := range outcomes {
		if o.Verdict != Stored {
			outcomes[i].Err = errors.New(describeError(o.Err))
		}
	}
	r := result{attempt: a, outcomes: outcomes, slowdown: stop()}
	if hadStalled := s.status.endStall(a); !hadStalled || slices.ContainsFunc(outcomes, isUnfinished) {
		r.took = time.Since(began)
	}
	return r
}

// applyResult ignores the failure of a call that the runner has interrupted, because neither the jobs nor the target have caused it.
func (s *shift) applyResult(ctx, writes context.Context, r result) {
	s.calls--
	s.idleSince = time.Now()
	switch {
	case r.attempt == nil:
		if ctx.Err() == nil && s.outage != nil {
			s.applyTest(r.testErr)
		}
	case writes.Err() != nil:
		for i, job := range r.attempt.Jobs {
			if r.outcomes[i].Verdict == Stored {
				s.member.Complete(job)
			}
		}
	default:
		if cause := cmp.Or(r.slowdown, s.size.recordWrite(r.attempt, r.outcomes, r.took)); cause != "" {
			s.status.setSlowdown(cause)
		}
		s.status.failures.Add(s.pacer.Finish(r.attempt, r.outcomes))
		s.status.recordAttempt(r.outcomes)
		s.reportOutage()
		if i := slices.IndexFunc(r.outcomes, func(o Outcome) bool { return o.Verdict != Stored }); i >= 0 && s.outage == nil {
			s.status.setError(r.outcomes[i].Err.Error())
		}
	}
}

func (s *shift) applyTest(err error) {
	s.passedTests++
	if err != nil || s.pacer.IsUnreachable() || s.passedTests >= idleTests {
		s.noteTry(err)
	}
}

const (
	// maxWriteBytes limits one write, unless it has a single job.
	maxWriteBytes = 8 << 20
	// growthPause is the time after a reduction in which the limit does not grow. Without it, a target with a fixed limit would refuse every
	// sixth write.
	growthPause = 15 * time.Second
	// Each full and quick write raises the limit by one part in growthShare.
	growthShare = 8
	// A write is quick if it takes less than one part in quickShare of the timeout.
	quickShare = 8
)

// writeSize adapts the size of the writes to the line and to the limits of the target.
type writeSize struct {
	timeout   time.Duration
	bytes     int
	reducedAt time.Time
}

func newWriteSize(timeout time.Duration) writeSize {
	return writeSize{timeout: timeout, bytes: maxWriteBytes}
}

// recordWrite changes the limit. It returns the cause if the write has shown that the target is slower than the sink, and otherwise "".
func (s *writeSize) recordWrite(a *worker.Attempt, outcomes []Outcome, took time.Duration) (slowdown string) {
	failure := slices.IndexFunc(outcomes, isUnfinished)
	switch {
	case failure >= 0:
		if o := outcomes[failure]; len(a.Jobs) > 1 && mayBeDueToSize(o, took >= s.timeout) {
			s.halve(a)
			return fmt.Sprintf("%s has failed, so the writes are smaller now (%v)", describeWrite(a), o.Err)
		}
	case took > s.timeout/quickShare:
		if took > s.timeout/2 { // a planned stop would have to interrupt such a write, and a crash would repeat it
			s.halve(a)
		}
		return describeSlowWrite(a, took)
	case a.IsFull && time.Since(s.reducedAt) >= growthPause:
		s.bytes = min(s.bytes+s.bytes/growthShare+1, maxWriteBytes)
	}
	return ""
}

func isUnfinished(o Outcome) bool { return !o.IsFinal() }

// mayBeDueToSize excludes a target that has refused the connection or the login.
func mayBeDueToSize(o Outcome, isLate bool) bool {
	return o.Verdict == Unavailable && (o.IsTooLarge || isLate || !o.IsUnsent)
}

func (s *writeSize) halve(a *worker.Attempt) {
	s.bytes, s.reducedAt = min(s.bytes, measureWrite(a)/2), time.Now()
}

func measureWrite(a *worker.Attempt) (bytes int) {
	for _, job := range a.Jobs {
		bytes += job.Size()
	}
	return bytes
}

func describeWrite(a *worker.Attempt) string {
	return fmt.Sprintf("a write of %s and %d KB", human.Count(len(a.Jobs), "job"), (measureWrite(a)+1023)>>10)
}

func describeSlowWrite(a *worker.Attempt, took time.Duration) string {
	return fmt.Sprintf("%s has taken %v, so the line or the target is slow", describeWrite(a), took.Round(time.Second/10))
}
