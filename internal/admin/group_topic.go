package admin

import (
	"cmp"
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/admin/impact"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// The filter is a part of a group's key. To change it, one metadata command declares the new key and retires the former one, so
// each message goes to exactly one of them. The backlog follows afterwards.

func (v groupService) changeTopic(ctx context.Context, req *pb.SetGroupRequest) (*pb.SetGroupResponse, error) {
	if proto.Size(req.GetSettings()) > 0 {
		return nil, invalidArgument("new_topic", "a new topic cannot be combined with settings; change them separately")
	}
	former, err := v.findDeclaration(ctx, req)
	if isGroupUnknown(err) || former.IsRetired() { // the call may be a repetition
		next := v.s.cfg.Declarations.Find(groupinfo.Key{Mountpoint: req.GetMountpoint(), Name: req.GetName(), Filter: req.GetNewTopic()})
		if !next.IsActive() {
			return nil, checkOneGroup(req, nil, "declared group")
		}
		former = next
	} else if err != nil {
		return nil, err
	}
	d := *former
	d.Filter = req.GetNewTopic()
	if d == *former {
		return &pb.SetGroupResponse{Effect: newEffect(req, nil)}, nil
	}
	if err := cmp.Or(d.Validate(), d.ValidateNew(v.s.cfg.MaxTopicDepth())); err != nil {
		return nil, explainFieldError(err)
	}
	if err := v.CheckNewTopic(ctx, former.Key, d.Filter); err != nil {
		return nil, err
	}
	if err := v.s.cfg.Declarations.ChangeTopic(ctx, former, d.Filter, req.GetDryRun()); err != nil {
		return nil, err
	}
	if !req.GetDryRun() {
		v.forwardBacklogs(ctx)
	}
	effect := newEffect(req, counts{"groups_changed": 1})
	effect.Warnings = impact.DescribeNewTopic(former, d.Filter)
	warnOfFilters(effect, d.Filter)
	return &pb.SetGroupResponse{Effect: v.s.warnInEffect(effect)}, nil
}

// CheckNewTopic implements impact.Groups.
func (v groupService) CheckNewTopic(ctx context.Context, k groupinfo.Key, filter string) error {
	next := groupinfo.Key{Mountpoint: k.Mountpoint, Name: k.Name, Filter: filter}
	if successor, _ := v.s.cfg.Declarations.Find(next).Successor(); successor == k { // the change is undone
		return nil
	}
	g, _, err := v.readFigures(ctx, next)
	if err != nil || groupstats.IsFinished(g) || !g.GetDeclared() && g.GetMembers() == 0 {
		return err
	}
	// A playbook applies its file on all nodes at once, so the group may exist because another call has just made this change.
	if _, err := v.s.cfg.Declarations.List(ctx); err != nil { // brings Find up to date
		return err
	}
	if successor, _ := v.s.cfg.Declarations.Find(k).Successor(); successor == next {
		return nil
	}
	return invalidArgument("new_topic", fmt.Sprintf("the group %.200q already exists, and may have received the same jobs as %.200q; "+
		`if it has not, use "group move"`, next, k))
}

// forwardBacklogs moves jobs to their new topics for a short time, so that the next command of a script usually finds them there.
func (v groupService) forwardBacklogs(ctx context.Context) {
	ctx, cancel := impact.LimitSearch(ctx)
	defer cancel()
	for _, d := range v.s.cfg.Declarations.ListKnown() {
		if to, ok := d.Successor(); ok {
			// TendRetiredGroups moves the rest, and doctor reports the jobs that stay.
			_, _ = v.MoveJobs(ctx, &pb.MoveJobsRequest{Name: d.Name, Topic: d.Filter, Mountpoint: d.Mountpoint, To: to.Name, ToTopic: to.Filter})
		}
	}
}
