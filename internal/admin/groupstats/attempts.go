package groupstats

import (
	"cmp"
	"fmt"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// This file finds the groups in which every attempt fails. The alert GroupJobsFailing applies the same rule to the metrics.

const (
	// failingTime lets a few retries pass before a group is reported.
	failingTime = 30 * time.Second
	// maxErrorRunes limits the error in a finding.
	maxErrorRunes = 300
)

// evidence has the times since which a few jobs, and a few attempts, have failed on this node. Each may be zero.
type evidence struct{ jobs, attempts time.Time }

// isFailing reports whether the last attempt on this node has failed, and that is still of interest.
func (g *group) isFailing(now time.Time) bool {
	a := g.Attempts
	if a == nil || !a.LastFailure.At.After(a.LastSuccess) {
		return false
	}
	limit := recentSeconds * time.Second
	if g.declaration != nil { // the next failure may take that long
		limit += g.declaration.AckTimeout
	}
	return g.Retrying > 0 || now.Sub(a.LastFailure.At) < limit
}

// findEvidence leaves out what a success on this node refutes.
func (g *group) findEvidence(now time.Time) (e evidence) {
	if !g.isFailing(now) {
		return e
	}
	a := g.Attempts
	if since := a.FewJobsFailedSince(); since.After(a.LastSuccess) {
		e.jobs = since
	}
	isLasting := a.LastFailure.At.Sub(a.FailingSince) >= failingTime // a bad job can use up its attempts at once
	if since := a.FewAttemptsFailedSince(); since.After(a.LastSuccess) && isLasting {
		e.attempts = since
	}
	return e
}

// describeAttempts returns nil if no attempt has ended on this node.
func (m *Monitor) describeAttempts(g *group, now time.Time) *pb.GroupAttempts {
	a := g.Attempts
	if a == nil {
		return nil
	}
	age := func(t time.Time) *float64 { // these are compared with each other, so they are not rounded
		if t.IsZero() {
			return nil
		}
		return new(max(now.Sub(t).Seconds(), 0))
	}
	e := g.findEvidence(now)
	out := &pb.GroupAttempts{SuccessSeconds: age(a.LastSuccess), FailedJobsSeconds: age(e.jobs), FailedAttemptsSeconds: age(e.attempts)}
	for _, n := range a.Failed {
		out.Failed += n
	}
	if f := a.LastFailure; !f.At.IsZero() {
		out.LastFailure = &pb.GroupFailure{
			Cause: f.Cause.String(), Error: redact.Summarize(f.Error, maxErrorRunes),
			ClientId: f.ClientID, Node: m.cfg.Node, AgeSeconds: secondsSince(f.At, now),
		}
	}
	if g.isFailing(now) {
		out.FailingSeconds = secondsSince(a.FailingSince, now)
	}
	return out
}

// addAttempts adds the attempts of part to those of g. It must precede the sum of their rates.
func addAttempts(g, part *pb.Group) {
	sum, other := g.GetAttempts(), part.GetAttempts()
	if sum == nil && other == nil {
		return
	}
	sum, other = cmp.Or(sum, guessAttempts(g)), cmp.Or(other, guessAttempts(part))
	g.Attempts = sum
	sum.Failed += other.GetFailed()
	if f := other.GetLastFailure(); f != nil && (sum.GetLastFailure() == nil || f.GetAgeSeconds() < sum.GetLastFailure().GetAgeSeconds()) {
		sum.LastFailure = f
	}
	sum.SuccessSeconds = earlier(sum.SuccessSeconds, other.SuccessSeconds)
	sum.FailingSeconds = *earlier(new(max(sum.GetFailingSeconds(), other.GetFailingSeconds())), sum.SuccessSeconds)
	keepIfUnrefuted := func(age *float64) *float64 {
		if age != nil && sum.SuccessSeconds != nil && sum.GetSuccessSeconds() <= *age {
			return nil
		}
		return age
	}
	sum.FailedJobsSeconds = keepIfUnrefuted(earlier(sum.FailedJobsSeconds, other.FailedJobsSeconds))
	sum.FailedAttemptsSeconds = keepIfUnrefuted(earlier(sum.FailedAttemptsSeconds, other.FailedAttemptsSeconds))
}

// guessAttempts is for figures without attempts. They may be those of release 0.9, whose rate is the only sign of a success.
func guessAttempts(g *pb.Group) *pb.GroupAttempts {
	if g.GetOutRate() > 0 {
		return &pb.GroupAttempts{SuccessSeconds: new(0.0)}
	}
	return &pb.GroupAttempts{}
}

// failsEveryAttempt reports whether different jobs have failed since the last success, or one job keeps failing while others wait for it.
// A job that fails by itself says nothing about the workers.
func failsEveryAttempt(g *pb.Group) bool {
	a := g.GetAttempts()
	if a.GetFailingSeconds() < failingTime.Seconds() || g.GetSettings().GetPaused() {
		return false
	}
	blocksOthers := a.FailedAttemptsSeconds != nil && g.GetWaiting() >= groupinfo.FewFailures && g.GetOldestSeconds() > a.GetFailedAttemptsSeconds()
	return a.FailedJobsSeconds != nil || blocksOthers
}

// judgeAttempts returns nil if a sink or a worker has noticed the failures itself, and has slowed down.
func judgeAttempts(g *pb.Group) *pb.GroupFinding {
	if !failsEveryAttempt(g) || judgeSink(g) != nil || judgeFailing(g) != nil {
		return nil
	}
	a := g.GetAttempts()
	f := &pb.GroupFinding{
		Kind: KindJobsFailing, IsProblem: true,
		Text: fmt.Sprintf("Every attempt has failed for %s. %s", FormatSeconds(a.GetFailingSeconds()), describeFailure(a.GetLastFailure())),
		Help: adviseOnFailure(g) + " The first job that succeeds ends this report.",
	}
	if isSink(g) {
		return recommend(f, newStep(remedy.TestSink, g))
	}
	if g.GetDeclared() {
		f.Help += " If the repair takes long, pause the group, so that its jobs keep their attempts and do not become dead letters."
		f.Steps = []*pb.Step{newStep(remedy.PauseGroup, g), newStep(remedy.ResumeGroup, g)}
	}
	return f
}

func describeFailure(f *pb.GroupFailure) string {
	event := map[string]string{
		groupinfo.CauseRejected.String(): "rejected a job", groupinfo.CauseDisconnect.String(): "lost its connection during a job",
		groupinfo.CauseTimeout.String(): "exceeded the ack-timeout",
	}[f.GetCause()]
	text := fmt.Sprintf("The last one failed %s ago, when the member %.200q on %s %s",
		FormatSeconds(f.GetAgeSeconds()), f.GetClientId(), f.GetNode(), cmp.Or(event, "reported an error"))
	if f.GetError() != "" {
		text += fmt.Sprintf(": %q", f.GetError())
	}
	return text + "."
}

func adviseOnFailure(g *pb.Group) string {
	switch cause := g.GetAttempts().GetLastFailure().GetCause(); {
	case isSink(g):
		return "Repair the target, or correct the sink or the messages."
	case cause == groupinfo.CauseTimeout.String():
		return "Find out what the workers wait for, or raise the ack-timeout if their jobs need more time."
	case cause == groupinfo.CauseDisconnect.String():
		return "Look for a crash in the log of the workers, and repair them."
	}
	return "Repair the workers, or the service that they need."
}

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
