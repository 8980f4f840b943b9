package groupinfo

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Cause is the way in which an attempt has failed.
type Cause byte

// The causes.
const (
	// CauseError: the worker has asked for a retry, or its handler, program or target has failed.
	CauseError Cause = iota
	// CauseRejected: the worker has asked for a dead letter, or has answered with a reason code.
	CauseRejected
	// CauseDisconnect: the worker's connection has ended during the job.
	CauseDisconnect
	// CauseTimeout: the job has exceeded the ack timeout.
	CauseTimeout
	// CauseCount is the number of causes.
	CauseCount
)

// String returns the name of the cause in the API and in metrics.
func (c Cause) String() string {
	return [CauseCount]string{"error", "rejected", "disconnect", "timeout"}[c]
}

// timeBounds are the upper bounds of the buckets of Times, in microseconds. They reach from a millisecond to six hours.
var timeBounds = [...]int64{1e3, 5e3, 25e3, 100e3, 250e3, 1e6, 2.5e6, 10e6, 30e6, 60e6, 300e6, 900e6, 3600e6, 21600e6}

// TimeBounds returns the upper bounds of the buckets of Times, in microseconds.
func TimeBounds() []int64 { return slices.Clone(timeBounds[:]) }

// Times is a histogram of durations.
type Times struct {
	// Counts has a bucket for each of TimeBounds, and a last one without a bound.
	Counts [len(timeBounds) + 1]uint64
	// Sum is in microseconds.
	Sum int64
}

// Observe counts a number of microseconds. It searches from the front, because only short jobs can come at a high rate.
func (t *Times) Observe(microseconds int64) {
	microseconds = max(microseconds, 0)
	i := 0
	for i < len(timeBounds) && microseconds > timeBounds[i] {
		i++
	}
	t.Counts[i]++
	t.Sum += microseconds
}

// AttemptCounts count the attempts of a group's members on one node. Unlike Counters, they begin at 0 with each process.
type AttemptCounts struct {
	// Wait has the time from the acceptance of each job to the beginning of its first attempt.
	Wait Times
	// Run has the duration of each attempt, whether it has succeeded or failed.
	Run    Times
	Failed [CauseCount]uint64
}

// FewFailures is the number of failed jobs or attempts from which they say something about the workers.
const FewFailures = 3

// Attempts describes the attempts of a group's members on one node. A node cannot tell by itself whether all attempts fail, because a
// member of another node may succeed. It therefore keeps the times that a reader compares with the last success of all nodes.
type Attempts struct {
	AttemptCounts
	LastSuccess time.Time
	LastFailure Failure
	// FailingSince is the time of the first failure after LastSuccess. It is outdated if LastSuccess is later.
	FailingSince time.Time

	// failedJobs has the jobs that have begun to fail last, and failedAt the times of the last failures.
	failedJobs [FewFailures]failedJob
	failedAt   [FewFailures]time.Time
}

// Failure describes an attempt that has failed.
type Failure struct {
	At       time.Time
	Cause    Cause
	ClientID string
	// Error may be empty. It comes from the worker, so it must not become a part of a metric.
	Error string
}

type failedJob struct {
	id    message.JobID
	since time.Time
}

// CountFailure counts a failure, and makes it the last one.
func (a *Attempts) CountFailure(f Failure) {
	if !a.LastFailure.At.After(a.LastSuccess) {
		a.FailingSince = f.At
	}
	a.Failed[f.Cause]++
	a.LastFailure = f
}

// AddEvidence records that the last failure may be the fault of the workers. since is the time of the job's first failure, or an
// earlier one. A job that was failing while others succeeded thus stays older than that success, however often it is retried.
func (a *Attempts) AddEvidence(id message.JobID, since time.Time) {
	copy(a.failedAt[:], a.failedAt[1:])
	a.failedAt[FewFailures-1] = a.LastFailure.At
	isKnown := slices.ContainsFunc(a.failedJobs[:], func(j failedJob) bool { return j.id == id && !j.since.IsZero() })
	if !isKnown && since.After(a.failedJobs[0].since) {
		a.failedJobs[0] = failedJob{id, since}
		slices.SortFunc(a.failedJobs[:], func(a, b failedJob) int { return a.since.Compare(b.since) })
	}
}

// FewJobsFailedSince returns the latest time since which FewFailures different jobs have begun to fail, or zero.
func (a *Attempts) FewJobsFailedSince() time.Time { return a.failedJobs[0].since }

// FewAttemptsFailedSince returns the latest time since which FewFailures attempts have failed, or zero.
func (a *Attempts) FewAttemptsFailedSince() time.Time { return a.failedAt[0] }
