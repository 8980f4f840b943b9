package admin

import (
	"cmp"
	"context"

	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// This file has the calls that cancel and retry single jobs.

func (v jobService) CancelJobs(ctx context.Context, req *pb.CancelJobsRequest) (*pb.CancelJobsResponse, error) {
	s, err := groupspec.JobSelector{
		ID: req.Id, Key: req.JobKey, State: req.State, MessageTopic: req.MessageTopic, Since: req.GetSince(), Until: req.GetUntil(),
		AllowedTopics: req.GetAllowedTopics(),
	}.ToSelection(groupspec.CancelledStates())
	switch {
	case err != nil:
		return nil, explainFieldError(err)
	case s == groupinfo.JobSelection{}:
		return nil, missing("id", `the jobs to cancel are missing; give an ID, a key or another condition, such as the message topic "#" for all jobs`)
	case req.GetLocalOnly():
		return v.cancelOwnJobs(ctx, req, s), nil
	}
	g, rights, err := v.findJobGroup(ctx, req)
	if err := cmp.Or(err, v.groups.s.cfg.Groups.CheckCancel()); err != nil {
		return nil, err
	}
	local := proto.CloneOf(req)
	local.Topic, local.Mountpoint, local.LocalOnly = g.Filter, g.Mountpoint, true
	if rights.isLimited {
		local.AllowedTopics, local.IsOwnGroup = rights.topics, rights.isOwnGroup
	}
	g.isLong = true
	return askAgainIfMissed(ctx, s, func() (*pb.CancelJobsResponse, bool, error) {
		parts, failures, err := askPartitions(ctx, v.groups.s, g, local, v.CancelJobs)
		sum := sumChanges(req, parts, failures)
		resp := &pb.CancelJobsResponse{Effect: sum.effect, Failures: sum.failures}
		for _, part := range parts {
			resp.Begun += part.GetBegun()
			resp.Attempted += part.GetAttempted()
			resp.DeadLetters += part.GetDeadLetters()
		}
		sum.warnIfAny(resp.GetBegun(), "%s begun, and cannot be cancelled")
		sum.warnIfAny(resp.GetAttempted(), "%s had a failed attempt before the cancellation, so some work may be done")
		sum.warnIfAny(resp.GetDeadLetters(), `%s become a dead letter, which stays until "dead-letter delete"`)
		return resp, sum.hasFound(), err
	})
}

func (v jobService) cancelOwnJobs(ctx context.Context, req *pb.CancelJobsRequest, s groupinfo.JobSelection) *pb.CancelJobsResponse {
	ctx, cancel := leaveTimeToAnswer(ctx)
	defer cancel()
	resp, done := &pb.CancelJobsResponse{}, 0
	rights := jobRights{topics: req.GetAllowedTopics(), isOwnGroup: req.GetIsOwnGroup()}
	for _, part := range rights.limitCancellation(s) {
		n, err := v.groups.s.cfg.Groups.CancelJobs(ctx, groupspec.KeyOf(req), part, req.GetDryRun())
		done += n.Done
		resp.Begun += uint64(n.Begun)
		resp.Attempted += uint64(n.Attempted)
		resp.DeadLetters += uint64(n.Dead)
		if resp.Failures = v.groups.describeOwnFailure(err); err != nil {
			break
		}
	}
	resp.Effect = newEffect(req, counts{"jobs_cancelled": done})
	return resp
}

func (v jobService) RetryJobs(ctx context.Context, req *pb.RetryJobsRequest) (*pb.RetryJobsResponse, error) {
	s, err := groupspec.JobSelector{
		ID: req.Id, Key: req.JobKey, State: req.State, MessageTopic: req.MessageTopic, Since: req.GetSince(), Until: req.GetUntil(),
	}.ToSelection(groupspec.RetriedStates())
	if err != nil {
		return nil, explainFieldError(err)
	}
	if req.GetLocalOnly() {
		return v.retryOwnJobs(ctx, req, s), nil
	}
	g, _, err := v.findJobGroup(ctx, req)
	if err != nil {
		return nil, err
	}
	local := proto.CloneOf(req)
	local.Topic, local.Mountpoint, local.LocalOnly = g.Filter, g.Mountpoint, true
	g.isLong = true
	return askAgainIfMissed(ctx, s, func() (*pb.RetryJobsResponse, bool, error) {
		parts, failures, err := askPartitions(ctx, v.groups.s, g, local, v.RetryJobs)
		sum := sumChanges(req, parts, failures)
		resp := &pb.RetryJobsResponse{Effect: sum.effect, Failures: sum.failures, Skipped: sum.skipped, Left: sum.left}
		for _, part := range parts {
			resp.Begun += part.GetBegun()
			resp.DeadLetters += part.GetDeadLetters()
		}
		if s.NamesJob() { // otherwise the caller has not asked about the jobs of workers
			sum.warnIfAny(resp.GetBegun(), "%s begun another attempt already")
		}
		sum.warnIfAny(resp.GetDeadLetters(), "%s become a dead letter; to replay it, add state=dead_letter")
		sum.warnOfUnreplayed()
		return resp, sum.hasFound(), err
	})
}

func (v jobService) retryOwnJobs(ctx context.Context, req *pb.RetryJobsRequest, s groupinfo.JobSelection) *pb.RetryJobsResponse {
	if s.State == groupinfo.JobDead {
		r := v.groups.replayOwnDeadLetters(ctx, req, groupinfo.Selection{Job: s})
		return &pb.RetryJobsResponse{Effect: r.GetEffect(), Failures: r.GetFailures(), Skipped: r.GetSkipped(), Left: r.GetLeft()}
	}
	ctx, cancel := leaveTimeToAnswer(ctx)
	defer cancel()
	n, err := v.groups.s.cfg.Groups.RetryJobs(ctx, groupspec.KeyOf(req), s, req.GetDryRun())
	return &pb.RetryJobsResponse{
		Effect: newEffect(req, counts{"jobs_retried": n.Done}), Failures: v.groups.describeOwnFailure(err), Begun: uint64(n.Begun), DeadLetters: uint64(n.Dead),
	}
}

// warnIfAny adds a warning whose format begins with a number of jobs and the verb "have".
func (s partitionSum) warnIfAny(jobs uint64, format string) {
	if jobs > 0 {
		s.warn(format, human.CountAs(jobs, "job has", "jobs have"))
	}
}

// hasFound reports whether the answer says anything about the selected jobs.
func (s partitionSum) hasFound() bool {
	return s.effect.GetChanged() || len(s.effect.GetWarnings()) > 0 || len(s.failures) > 0
}
