package admin

import (
	"cmp"
	"context"
	"fmt"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

func (v groupService) MoveJobs(ctx context.Context, req *pb.MoveJobsRequest) (*pb.MoveJobsResponse, error) {
	if req.GetTo() == "" {
		return nil, missing("to", "the name of the group that receives the jobs is missing")
	}
	s, err := groupspec.JobSelector{Until: req.GetUntil()}.ToSelection(nil)
	if err != nil {
		return nil, explainFieldError(err)
	}
	if req.GetLocalOnly() {
		return v.moveOwnJobs(ctx, req, s.Until), nil
	}
	from, err := v.findGroup(ctx, req)
	if err != nil {
		return nil, err
	}
	target, err := v.findTarget(ctx, from.Key, req)
	if err != nil {
		return nil, err
	}
	if isHistory := groupstats.IsHistory(from.figures); isHistory && !groupstats.IsHistory(target) {
		return nil, invalidArgument("name", fmt.Sprintf(`the group %.200q is a history; use "group copy" to give its messages to another group`, from.Key))
	} else if !isHistory && groupstats.IsHistory(target) {
		return nil, invalidArgument("to", fmt.Sprintf("the group %.200q is a history, in which the jobs would never be done", groupspec.KeyOf(target)))
	}
	local := &pb.MoveJobsRequest{
		Name: from.Name, Topic: from.Filter, Mountpoint: from.Mountpoint, To: target.GetName(), ToTopic: target.GetTopic(), DryRun: req.GetDryRun(), LocalOnly: true,
		Until: req.GetUntil(),
	}
	sum, err := changePartitions(ctx, v.s, from, local, v.MoveJobs)
	if sum.skipped > 0 {
		sum.warn("skipped %s whose topic does not match the filter %.200q of the other group", human.Count(sum.skipped, "job"), target.GetTopic())
	}
	sum.warnOfLeft("job")
	return &pb.MoveJobsResponse{Effect: sum.effect, Failures: sum.failures, Skipped: sum.skipped, Left: sum.left}, err
}

// transferRequest is a request that names a second group, which receives jobs.
type transferRequest interface {
	GetTo() string
	GetToTopic() string
}

// findTarget returns the one other group in the mountpoint of from that a request selects.
func (v groupService) findTarget(ctx context.Context, from groupinfo.Key, req transferRequest) (*pb.Group, error) {
	resp, err := v.ShowGroups(ctx, &pb.ShowGroupsRequest{Name: req.GetTo(), Topic: req.GetToTopic(), Mountpoint: from.Mountpoint, Limit: maxGroupRows})
	if err != nil {
		return nil, err
	}
	var others []*pb.Group
	isSource := false
	for _, g := range resp.GetGroups() {
		if groupspec.KeyOf(g) == from {
			isSource = true
		} else if g.GetMountpoint() == from.Mountpoint && !g.GetRetired() {
			others = append(others, g)
		}
	}
	switch {
	case len(others) > 1:
		return nil, missing("to-topic", fmt.Sprintf("several groups could receive the jobs, such as %.200q and %.200q; specify the topic of one",
			groupspec.KeyOf(others[0]), groupspec.KeyOf(others[1])))
	case len(others) == 0 && isSource:
		return nil, invalidArgument("to", "jobs cannot move to their own group; name another group")
	case len(others) == 0:
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_GROUP_UNKNOWN,
			fmt.Sprintf("the mountpoint of the jobs has no group %.200q that could receive them; declare it first, or check its topic", req.GetTo()), "argument", "to")
	}
	return others[0], nil
}

func (v groupService) moveOwnJobs(ctx context.Context, req *pb.MoveJobsRequest, until time.Time) *pb.MoveJobsResponse {
	ctx, cancel := leaveTimeToAnswer(ctx)
	defer cancel()
	move := v.s.cfg.Groups.Move
	if req.GetDryRun() {
		move = v.planMove
	}
	n, err := move(ctx, groupspec.KeyOf(req), groupinfo.Key{Mountpoint: req.GetMountpoint(), Name: req.GetTo(), Filter: req.GetToTopic()}, until)
	return &pb.MoveJobsResponse{
		Effect: newEffect(req, counts{"jobs_moved": n.Done}), Failures: v.describeOwnFailure(err), Skipped: uint64(n.Skipped), Left: uint64(n.Left),
	}
}

// planMove returns the result that Move would have if the other group had room.
func (v groupService) planMove(ctx context.Context, from, to groupinfo.Key, until time.Time) (n groupinfo.Transfer, err error) {
	err = v.s.cfg.Groups.EachJob(from, func(j groupinfo.Job) bool {
		switch {
		case !groupinfo.JobSelection{Until: until}.Matches(&j):
		case topic.Match(to.Filter, j.Message.Topic):
			n.Done++
		default:
			n.Skipped++
		}
		return ctx.Err() == nil
	})
	return n, cmp.Or(err, ctx.Err())
}
