package groupstats

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// This file has the metrics of attempts.

// attemptGauges are in Unix microseconds, or 0. Unlike ages, such times can be compared between nodes that are scraped one after another.
type attemptGauges struct{ lastSuccess, jobsFailing, attemptsFailing int64 }

func (s *series) listAttemptMetrics() []metric {
	a, g := &s.attempts, &s.gauges.attemptGauges
	list := []metric{
		{name: "group_job_wait_microseconds", times: &a.Wait, help: "Time from the acceptance of a job to the beginning of its first attempt. " +
			"It is counted on the member's node when that attempt ends."},
		{name: "group_job_run_microseconds", times: &a.Run, help: "Duration of each attempt at a job, whether it has succeeded or failed."},
		{name: "group_last_success_timestamp_microseconds", gauge: &g.lastSuccess, help: "Unix time at which a member on this node last " +
			"completed a job of a shared group, or 0."},
		{name: "group_jobs_failing_timestamp_microseconds", gauge: &g.jobsFailing, help: "Unix time since which three different jobs " +
			"of a shared group have begun to fail on this node and none has succeeded, or 0."},
		{name: "group_attempts_failing_timestamp_microseconds", gauge: &g.attemptsFailing, help: "Unix time since which three attempts " +
			"in a shared group have failed on this node and none has succeeded. It is 0 unless such failures span 30 seconds."},
	}
	for cause := range groupinfo.CauseCount {
		list = append(list, metric{
			name: "group_attempts_failed", counter: &a.Failed[cause], labels: []metrics.Label{{Name: "cause", Value: cause.String()}},
			help: "Attempts at the jobs of a shared group that have failed, with the cause error, rejected, disconnect or timeout.",
		})
	}
	return list
}

func toUnixMicro(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMicro()
}

// setAttempts is for the series of one group.
func (s *series) setAttempts(g *group, now time.Time) {
	if g.Attempts == nil {
		s.attempts = groupinfo.AttemptCounts{}
		return
	}
	e := g.findEvidence(now)
	s.attempts = g.Attempts.AttemptCounts
	s.gauges.attemptGauges = attemptGauges{toUnixMicro(g.Attempts.LastSuccess), toUnixMicro(e.jobs), toUnixMicro(e.attempts)}
}

// addAttempts is for the series of the unmonitored groups. last has the counts of the previous sample, and may be nil. The series has no
// last success, because that of one group would hide the failures of another.
func (s *series) addAttempts(g *group, last *groupinfo.Attempts, now time.Time) {
	if g.Attempts == nil {
		return
	}
	var from groupinfo.AttemptCounts
	if last != nil {
		from = last.AttemptCounts
	}
	addTimes(&s.attempts.Wait, from.Wait, g.Attempts.Wait)
	addTimes(&s.attempts.Run, from.Run, g.Attempts.Run)
	for cause, n := range g.Attempts.Failed {
		s.attempts.Failed[cause] += increase(from.Failed[cause], n)
	}
	isPaused := g.declaration != nil && g.declaration.Paused
	if !isPaused && now.Sub(g.Attempts.FailingSince) >= failingTime {
		s.gauges.jobsFailing = max(s.gauges.jobsFailing, toUnixMicro(g.findEvidence(now).jobs))
	}
}

// addTimes adds the increase of a histogram that may have restarted at 0.
func addTimes(sum *groupinfo.Times, from, to groupinfo.Times) {
	for i, n := range to.Counts {
		if n < from.Counts[i] || to.Sum < from.Sum {
			from = groupinfo.Times{}
		}
	}
	for i, n := range to.Counts {
		sum.Counts[i] += n - from.Counts[i]
	}
	sum.Sum += to.Sum - from.Sum
}
