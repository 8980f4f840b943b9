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

// This file has the calls that replay and delete dead letters.

// readSelection checks the selectors of a request.
func (v groupService) readSelection(selector groupspec.Selector) (groupinfo.Selection, error) {
	s, err := selector.ToSelection()
	return s, explainFieldError(err)
}

// visitSelected calls visit with the selected dead letters of this node whose id is at least from, until it returns false.
func (v groupService) visitSelected(ctx context.Context, k groupinfo.Key, s groupinfo.Selection, from string, visit func(*groupinfo.DeadLetter) bool) error {
	err := v.s.cfg.Groups.DeadLetters(k, s, cmp.Or(s.ID, from), func(d groupinfo.DeadLetter) bool {
		if s.Matches(&d) && !visit(&d) {
			return false
		}
		return s.ID == "" && ctx.Err() == nil
	})
	return cmp.Or(err, ctx.Err())
}

func (v groupService) ReplayDeadLetters(ctx context.Context, req *pb.ReplayDeadLettersRequest) (*pb.ReplayDeadLettersResponse, error) {
	s, err := v.readSelection(groupspec.Selector{
		ID: req.Id, Reason: req.Reason, Outcome: req.Outcome, MessageTopic: req.MessageTopic, Since: req.GetSince(), Until: req.GetUntil(),
	})
	if err != nil {
		return nil, err
	}
	if req.GetLocalOnly() {
		return v.replayOwnDeadLetters(ctx, req, s), nil
	}
	g, err := v.findGroup(ctx, req)
	if err != nil {
		return nil, err
	}
	local := proto.CloneOf(req)
	local.Topic, local.Mountpoint, local.LocalOnly = g.Filter, g.Mountpoint, true
	sum, err := changePartitions(ctx, v.s, g, local, v.ReplayDeadLetters)
	sum.warnOfUnreplayed()
	return &pb.ReplayDeadLettersResponse{Effect: sum.effect, Failures: sum.failures, Skipped: sum.skipped, Left: sum.left}, err
}

func (s partitionSum) warnOfUnreplayed() {
	if s.skipped > 0 {
		s.warn(`skipped %s whose message has expired; expired dead letters stay until "dead-letter delete"`, human.Count(s.skipped, "dead letter"))
	}
	s.warnOfLeft("dead letter")
}

func (v groupService) replayOwnDeadLetters(ctx context.Context, req partitionRequest, s groupinfo.Selection) *pb.ReplayDeadLettersResponse {
	ctx, cancel := leaveTimeToAnswer(ctx)
	defer cancel()
	replay := v.s.cfg.Groups.ReplayDeadLetters
	if req.GetDryRun() {
		replay = v.planReplay
	}
	n, err := replay(ctx, groupspec.KeyOf(req), s)
	return &pb.ReplayDeadLettersResponse{
		Effect: newEffect(req, counts{"dead_letters_replayed": n.Done}), Failures: v.describeOwnFailure(err), Skipped: uint64(n.Skipped), Left: uint64(n.Left),
	}
}

// planReplay returns the result that a replay would have if the group had room.
func (v groupService) planReplay(ctx context.Context, k groupinfo.Key, s groupinfo.Selection) (n groupinfo.Transfer, err error) {
	now := v.s.cfg.Clock.Millis()
	err = v.visitSelected(ctx, k, s, "", func(d *groupinfo.DeadLetter) bool {
		if d.Message.Expired(now) {
			n.Skipped++
		} else {
			n.Done++
		}
		return true
	})
	return n, err
}

func (v groupService) DeleteDeadLetters(ctx context.Context, req *pb.DeleteDeadLettersRequest) (*pb.DeleteDeadLettersResponse, error) {
	s, err := v.readSelection(groupspec.Selector{
		ID: req.Id, Reason: req.Reason, Outcome: req.Outcome, MessageTopic: req.MessageTopic, Since: req.GetSince(), Until: req.GetUntil(),
	})
	if err != nil {
		return nil, err
	}
	if req.GetLocalOnly() {
		n, err := v.deleteOwnDeadLetters(ctx, groupspec.KeyOf(req), s, req.GetDryRun())
		return &pb.DeleteDeadLettersResponse{Effect: newEffect(req, counts{deadLettersDeleted: n}), Failures: v.describeOwnFailure(err)}, nil
	}
	g, err := v.findGroup(ctx, req)
	if err != nil {
		return nil, err
	}
	local := proto.CloneOf(req)
	local.Topic, local.Mountpoint, local.LocalOnly = g.Filter, g.Mountpoint, true
	sum, err := changePartitions(ctx, v.s, g, local, v.DeleteDeadLetters)
	return &pb.DeleteDeadLettersResponse{Effect: sum.effect, Failures: sum.failures}, err
}

func (v groupService) deleteOwnDeadLetters(ctx context.Context, k groupinfo.Key, s groupinfo.Selection, isDryRun bool) (n int, err error) {
	switch {
	case !isDryRun:
		return v.s.cfg.Groups.DeleteDeadLetters(ctx, k, s)
	case s.ID == "" && !s.HasFilters():
		return int(v.readOwnFigures(k).GetDeadLetters()), nil
	}
	err = v.visitSelected(ctx, k, s, "", func(*groupinfo.DeadLetter) bool {
		n++
		return true
	})
	return n, err
}
