package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file has the calls that list, find, cancel and retry single jobs.

type jobService struct {
	pb.UnsafeJobServiceServer // a new method must not compile until written
	groups                    groupService
}

// transitTime is long enough for a job to get from one healthy node to another.
const transitTime = 100 * time.Millisecond

// askAgainIfMissed repeats a question about a named job that has found nothing. No node shows a job while it is on its way to another one,
// and the caller would conclude that the job is done.
func askAgainIfMissed[Resp any](ctx context.Context, s groupinfo.JobSelection, ask func() (_ Resp, isFound bool, _ error)) (Resp, error) {
	resp, isFound, err := ask()
	if err == nil && !isFound && s.NamesJob() && cadence.Pause(ctx, transitTime) {
		resp, _, err = ask()
	}
	return resp, err
}

// findJobGroup is findGroup for a call about jobs, which a history does not have.
func (v jobService) findJobGroup(ctx context.Context, req groupspec.Named) (groupScope, jobRights, error) {
	g, err := v.groups.findGroup(ctx, req)
	rights, err := v.groups.s.findJobRights(ctx, req.GetName(), g, err)
	if err == nil && groupstats.IsHistory(g.figures) {
		err = invalidArgument("name", fmt.Sprintf(`the group %.200q is a history, which has no jobs; use "group read" or "group purge"`, g.Key))
	}
	return g, rights, err
}

func (v jobService) ShowJobs(ctx context.Context, req *pb.ShowJobsRequest) (*pb.ShowJobsResponse, error) {
	s, err := groupspec.JobSelector{
		ID: req.Id, Key: req.JobKey, State: req.State, MessageTopic: req.MessageTopic, Since: req.GetSince(), Until: req.GetUntil(),
		AllowedTopics: req.GetAllowedTopics(),
	}.ToSelection(groupinfo.ListedStates())
	if err != nil {
		return nil, explainFieldError(err)
	}
	from, err := parseJobToken(req.GetPageToken())
	if err != nil {
		return nil, err
	}
	if req.GetLocalOnly() {
		return v.listOwnJobs(ctx, req, s, from)
	}
	g, rights, err := v.findJobGroup(ctx, req)
	if err != nil {
		return nil, err
	}
	local := proto.CloneOf(req)
	local.Topic, local.Mountpoint, local.LocalOnly = g.Filter, g.Mountpoint, true
	if rights.isLimited && !rights.isOwnGroup {
		local.AllowedTopics = rights.topics
	}
	g.isLong = s != groupinfo.JobSelection{} || req.GetCountOnly() // the nodes may have to read all jobs
	resp, err := askAgainIfMissed(ctx, s, func() (*pb.ShowJobsResponse, bool, error) {
		page, err := v.collectJobs(ctx, g, local)
		return page, len(page.GetJobs())+len(page.GetFailures()) > 0 || page.GetTotal() > 0, err
	})
	if err != nil {
		return nil, err
	}
	return resp, checkListSize(ctx, resp)
}

// collectJobs merges one page from all nodes.
func (v jobService) collectJobs(ctx context.Context, g groupScope, local *pb.ShowJobsRequest) (*pb.ShowJobsResponse, error) {
	parts, failures, err := askPartitions(ctx, v.groups.s, g, local, v.ShowJobs)
	resp := &pb.ShowJobsResponse{Failures: failures}
	var jobs []*pb.GroupJob
	for _, part := range parts {
		jobs = append(jobs, part.GetJobs()...)
		if local.GetCountOnly() {
			resp.Total = new(resp.GetTotal() + part.GetTotal())
		}
	}
	slices.SortStableFunc(jobs, func(a, b *pb.GroupJob) int { return positionOf(a).Compare(positionOf(b)) })
	// A node that has returned and the holder of its second copy may both list a job.
	jobs = slices.CompactFunc(jobs, func(a, b *pb.GroupJob) bool { return positionOf(a) == positionOf(b) })
	if size := groupPageSize(local.GetLimit()); len(jobs) > size {
		jobs, resp.NextPageToken = jobs[:size], jobs[size].GetState()+"."+jobs[size].GetId()
	}
	for _, j := range jobs {
		j.Group, j.GroupTopic, j.Mountpoint = g.Name, g.Filter, g.Mountpoint
	}
	resp.Jobs = jobs
	return resp, err
}

func positionOf(j *pb.GroupJob) groupinfo.JobPosition {
	return groupinfo.JobPosition{State: groupinfo.JobState(j.GetState()), ID: j.GetId()}
}

// parseJobToken reads a token of the form STATE.ID.
func parseJobToken(token string) (groupinfo.JobPosition, error) {
	state, id, _ := strings.Cut(token, ".")
	from := groupinfo.JobPosition{State: groupinfo.JobState(state), ID: id}
	if token != "" && (id == "" || !slices.Contains(groupinfo.ListedStates(), from.State)) {
		return from, invalidArgument("page_token", "the page token is not from a list of jobs")
	}
	return from, nil
}

// listOwnJobs returns one job more than fits on the page, whose position is the token of the next page.
func (v jobService) listOwnJobs(
	ctx context.Context, req *pb.ShowJobsRequest, s groupinfo.JobSelection, from groupinfo.JobPosition,
) (*pb.ShowJobsResponse, error) {
	s.AnyOf = groupinfo.JoinFilters(req.GetAllowedTopics())
	resp := &pb.ShowJobsResponse{}
	if req.GetCountOnly() {
		resp.Total = new(uint64)
	}
	err := v.groups.s.cfg.Groups.ListJobs(ctx, groupspec.KeyOf(req), s, from, func(listed groupinfo.ListedJob) bool {
		if req.GetCountOnly() {
			*resp.Total++
			return true
		}
		j := v.groups.describeDetails(&listed.DeadLetter, req.Id != nil)
		j.State, j.FailedMember = string(listed.State), listed.FailedMember
		resp.Jobs = append(resp.Jobs, j)
		return len(resp.GetJobs()) <= groupPageSize(req.GetLimit())
	})
	return resp, err
}

func (v groupService) FindJob(ctx context.Context, req *pb.FindJobRequest) (*pb.FindJobResponse, error) {
	id, isValid := message.ParseJobID(strings.TrimSpace(req.GetId()))
	switch {
	case req.GetId() == "":
		return nil, missing("id", "the ID of the job is missing")
	case !isValid:
		return nil, invalidArgument("id", fmt.Sprintf("%.80q is not the ID of a job, which has 32 hexadecimal digits", req.GetId()))
	case req.GetLocalOnly():
		return v.findOwnJob(ctx, id, req.GetName()), nil
	}
	local := proto.CloneOf(req)
	local.LocalOnly = true
	listTakenOver := v.s.watchTakenOver()
	parts, failures, err := askPartitions(ctx, v.s, groupScope{isLong: true}, local, v.FindJob)
	// A takeover covers only the waiting jobs of a node. If the job is not among them, it may be with a worker of that node.
	if slices.ContainsFunc(parts, func(part *pb.FindJobResponse) bool { return len(part.GetPlaces()) > 0 }) {
		failures = omitTakenOver(failures, listTakenOver())
	}
	resp := &pb.FindJobResponse{Failures: failures}
	for _, part := range parts {
		resp.Places, resp.Failures = append(resp.Places, part.GetPlaces()...), append(resp.Failures, part.GetFailures()...)
	}
	slices.SortStableFunc(resp.Places, func(a, b *pb.JobPlace) int { return cmp.Compare(a.GetGroup(), b.GetGroup()) })
	return resp, err
}

func (v groupService) findOwnJob(ctx context.Context, id message.JobID, name string) *pb.FindJobResponse {
	ctx, cancel := leaveTimeToAnswer(ctx)
	defer cancel()
	places, err := v.s.cfg.Groups.FindJob(ctx, id, name)
	resp := &pb.FindJobResponse{Failures: v.describeOwnFailure(err)}
	for _, p := range places {
		resp.Places = append(resp.Places, &pb.JobPlace{
			State: string(p.State), Group: p.Group.Name, GroupTopic: p.Group.Filter, Mountpoint: p.Group.Mountpoint, Node: v.s.cfg.Name,
			JobId: p.JobID, Topic: p.Topic, Attempts: uint32(p.Attempts), Member: p.Member, DueAt: timestamp(p.Due),
			DeadLetterId: p.LetterID, Reason: p.Reason, Error: p.Error,
		})
	}
	return resp
}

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
