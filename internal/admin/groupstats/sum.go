package groupstats

import (
	"cmp"
	"slices"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
)

// OldestJobs is the number of jobs in the description of a group.
const OldestJobs = 5

// Sum adds up the figures that nodes have reported, and returns the groups with their verdicts, ordered by key. isPartial
// means that a node is missing. Sum changes its argument.
func Sum(parts []*pb.Group, isPartial bool) (groups []*pb.Group) {
	slices.SortStableFunc(parts, func(a, b *pb.Group) int { return groupspec.KeyOf(a).Compare(groupspec.KeyOf(b)) })
	for _, part := range parts {
		if n := len(groups); n > 0 && groupspec.KeyOf(groups[n-1]) == groupspec.KeyOf(part) {
			addFigures(groups[n-1], part)
		} else {
			groups = append(groups, part)
		}
	}
	for _, g := range groups {
		g.Unfinished = CountBacklog(g) + g.GetInFlight()
		addForecast(g)
		g.Verdict = judgeGroup(g, isPartial)
	}
	return groups
}

func addFigures(g, part *pb.Group) {
	addAttempts(g, part)
	g.Declared, g.Settings = g.GetDeclared() || part.GetDeclared(), cmp.Or(g.GetSettings(), part.GetSettings())
	g.SinkType, g.SinkRunners = cmp.Or(g.GetSinkType(), part.GetSinkType()), append(g.SinkRunners, part.GetSinkRunners()...)
	g.Retired, g.NewTopic = g.GetRetired() || part.GetRetired(), cmp.Or(g.GetNewTopic(), part.GetNewTopic())
	g.Members += part.GetMembers()
	g.OnlineMembers += part.GetOnlineMembers()
	g.Waiting += part.GetWaiting()
	g.WaitingBytes += part.GetWaitingBytes()
	g.InFlight += part.GetInFlight()
	g.Accepted += part.GetAccepted()
	g.Completed += part.GetCompleted()
	g.Dead += part.GetDead()
	g.Dropped += part.GetDropped()
	g.Refused += part.GetRefused()
	g.Retrying += part.GetRetrying()
	g.RetryingBytes += part.GetRetryingBytes()
	g.Moved += part.GetMoved()
	g.Repeated += part.GetRepeated()
	g.Cancelled += part.GetCancelled()
	g.Unconfirmed += part.GetUnconfirmed()
	g.DeadLetterBytes += part.GetDeadLetterBytes()
	g.DeadLetters += part.GetDeadLetters()
	g.InRate = round(g.GetInRate() + part.GetInRate())
	g.OutRate = round(g.GetOutRate() + part.GetOutRate())
	g.GrowthRate = round(g.GetGrowthRate() + part.GetGrowthRate())
	g.OldestSeconds = max(g.GetOldestSeconds(), part.GetOldestSeconds())
	g.Partitions = append(g.Partitions, part.GetPartitions()...)
	g.StalledMembers = rankMembers(append(g.StalledMembers, part.GetStalledMembers()...), maxNamed)
	g.Qos0Members = rankMembers(append(g.Qos0Members, part.GetQos0Members()...), maxNamed)
	g.FailingMembers = rankMembers(append(g.FailingMembers, part.GetFailingMembers()...), maxNamed)
	g.LimitedMembers = rankMembers(append(g.LimitedMembers, part.GetLimitedMembers()...), maxNamed)
	g.HistoryGap = findLatestGap(g.GetHistoryGap(), part.GetHistoryGap())
	g.LastDeadSeconds = earlier(g.LastDeadSeconds, part.LastDeadSeconds)
	g.PausedGrowth += part.GetPausedGrowth()
	g.PausedGrowthSeconds = max(g.GetPausedGrowthSeconds(), part.GetPausedGrowthSeconds())
	g.Qos0MemberCount += part.GetQos0MemberCount()
	g.PublishingMembers += part.GetPublishingMembers()
	g.SingleJobMembers += part.GetSingleJobMembers()
	g.NextRetrySeconds = earlier(g.NextRetrySeconds, part.NextRetrySeconds)
	g.LastUnconfirmedSeconds = earlier(g.LastUnconfirmedSeconds, part.LastUnconfirmedSeconds)
}

// CountBacklog returns the number of jobs that no member holds: the waiting and the retrying ones.
func CountBacklog(g *pb.Group) int64 { return g.GetWaiting() + g.GetRetrying() }

// SumDetails is Sum for the descriptions of one group. The result has no group if no node knows it.
func SumDetails(parts []*pb.InspectGroupResponse, failures []*pb.NodeFailure) *pb.InspectGroupResponse {
	sum := &pb.InspectGroupResponse{Failures: failures}
	var figures []*pb.Group
	for _, part := range parts {
		if part.GetGroup() != nil {
			figures = append(figures, part.GetGroup())
		}
		sum.Members = append(sum.Members, part.GetMembers()...)
		sum.TakenOverNodes = append(sum.TakenOverNodes, part.GetTakenOverNodes()...)
		sum.OldestJobs = append(sum.OldestJobs, part.GetOldestJobs()...)
		sum.RetryingJobs = append(sum.RetryingJobs, part.GetRetryingJobs()...)
		for i, s := range part.GetHistory() {
			if i == len(sum.GetHistory()) {
				sum.History = append(sum.History, &pb.GroupSample{AgeSeconds: s.GetAgeSeconds()})
			}
			total := sum.GetHistory()[i]
			total.InRate, total.OutRate = round(total.GetInRate()+s.GetInRate()), round(total.GetOutRate()+s.GetOutRate())
			total.Waiting += s.GetWaiting()
			total.Nodes++
		}
	}
	if figures != nil {
		sum.Group = Sum(figures, len(failures) > 0)[0]
	}
	sum.Members, sum.OldestJobs = rankMembers(sum.GetMembers(), maxMembers), FirstJobs(sum.GetOldestJobs(), OldestJobs)
	slices.SortStableFunc(sum.RetryingJobs, func(a, b *pb.GroupJob) int { return a.GetDueAt().AsTime().Compare(b.GetDueAt().AsTime()) })
	sum.RetryingJobs = sum.RetryingJobs[:min(len(sum.RetryingJobs), OldestJobs)]
	return sum
}

// FirstJobs returns the jobs with the lowest ids. A job that two nodes have after a takeover appears once.
func FirstJobs(jobs []*pb.GroupJob, limit int) []*pb.GroupJob {
	slices.SortStableFunc(jobs, func(a, b *pb.GroupJob) int { return strings.Compare(a.GetId(), b.GetId()) })
	jobs = slices.CompactFunc(jobs, func(a, b *pb.GroupJob) bool { return a.GetId() == b.GetId() })
	return jobs[:min(limit, len(jobs))]
}

// Rank moves the groups with problems to the front, followed by those with the most jobs and the highest rates.
func Rank(groups []*pb.Group) {
	countProblems := func(g *pb.Group) (n int) {
		for _, f := range g.GetVerdict() {
			if f.GetIsProblem() {
				n++
			}
		}
		return n
	}
	countJobs := func(g *pb.Group) int64 {
		if IsHistory(g) {
			return 0
		}
		return CountBacklog(g) + g.GetInFlight()
	}
	slices.SortStableFunc(groups, func(a, b *pb.Group) int {
		return cmp.Or(countProblems(b)-countProblems(a), cmp.Compare(countJobs(b), countJobs(a)),
			cmp.Compare(b.GetInRate(), a.GetInRate()))
	})
}
