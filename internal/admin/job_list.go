package admin

import (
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
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// This file has ShowJobs, and the parts that it shares with the calls that change single jobs.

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
