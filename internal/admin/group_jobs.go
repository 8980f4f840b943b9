package admin

import (
	"cmp"
	"context"
	"math"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// This file has the calls that list or change the jobs and dead letters in each node's partition.

// partitionChange is the response of a call that changes partitions.
type partitionChange interface {
	GetEffect() *pb.Effect
	GetFailures() []*pb.NodeFailure
}

// partitionRequest is the request of such a call.
type partitionRequest interface {
	groupspec.Named
	GetDryRun() bool
}

// changePartitions sends the request that localize returns to all nodes, and adds up their changes.
func changePartitions[Req partitionRequest, Resp partitionChange](ctx context.Context, v groupService, req Req, local func(context.Context, Req) (Resp, error),
	remote func(pb.GroupServiceClient, context.Context, Req, ...grpc.CallOption) (Resp, error), localize func(groupinfo.Key) Req,
) (*pb.Effect, []*pb.NodeFailure, error) {
	g, err := v.findGroup(ctx, req)
	if err != nil {
		return nil, nil, err
	}
	g.isLong = true
	parts, failures, err := askForGroups(ctx, v.s, g, local, remote, localize(g.Key))
	sum := counts{}
	for _, part := range parts {
		failures = append(failures, part.GetFailures()...)
		for key, n := range part.GetEffect().GetCounts() {
			sum[key] += int(n)
		}
	}
	return newEffect(req, sum), failures, err
}

// describeOwnFailure puts an error into a response, which can then also count the changes that preceded it.
func (v groupService) describeOwnFailure(err error) []*pb.NodeFailure {
	if err == nil {
		return nil
	}
	return []*pb.NodeFailure{{Node: v.s.cfg.Name, Message: err.Error()}}
}

// readOwnFigures returns nil if this node does not have the group.
func (v groupService) readOwnFigures(k groupinfo.Key) *pb.Group {
	return v.s.cfg.GroupMonitor.Inspect(k, false).GetGroup()
}

func (v groupService) PurgeGroup(ctx context.Context, req *pb.PurgeGroupRequest) (_ *pb.PurgeGroupResponse, err error) {
	if !req.GetLocalOnly() {
		effect, failures, err := changePartitions(ctx, v, req, v.PurgeGroup, pb.GroupServiceClient.PurgeGroup, func(k groupinfo.Key) *pb.PurgeGroupRequest {
			return &pb.PurgeGroupRequest{Name: k.Name, Topic: k.Filter, Mountpoint: k.Mountpoint, DryRun: req.GetDryRun(), LocalOnly: true}
		})
		return &pb.PurgeGroupResponse{Effect: effect, Failures: failures}, err
	}
	var n int
	if k := groupspec.KeyOf(req); req.GetDryRun() {
		n = int(v.readOwnFigures(k).GetWaiting())
	} else {
		n, err = v.s.cfg.Groups.Purge(ctx, k)
	}
	return &pb.PurgeGroupResponse{Effect: newEffect(req, counts{"jobs_deleted": n}), Failures: v.describeOwnFailure(err)}, nil
}

func (v groupService) ReplayDeadLetters(ctx context.Context, req *pb.ReplayDeadLettersRequest) (*pb.ReplayDeadLettersResponse, error) {
	if err := checkDeadLetterID(req.Id); err != nil {
		return nil, err
	}
	if req.GetLocalOnly() {
		n, err := v.changeDeadLetters(ctx, req, req.GetId(), func(ctx context.Context, k groupinfo.Key, s groupinfo.Selection) (int, error) {
			n, err := v.s.cfg.Groups.ReplayDeadLetters(ctx, k, s)
			return n.Done, err
		})
		return &pb.ReplayDeadLettersResponse{Effect: newEffect(req, counts{"dead_letters_replayed": n}), Failures: v.describeOwnFailure(err)}, nil
	}
	localize := func(k groupinfo.Key) *pb.ReplayDeadLettersRequest {
		return &pb.ReplayDeadLettersRequest{Name: k.Name, Topic: k.Filter, Mountpoint: k.Mountpoint, Id: req.Id, DryRun: req.GetDryRun(), LocalOnly: true}
	}
	effect, failures, err := changePartitions(ctx, v, req, v.ReplayDeadLetters, pb.GroupServiceClient.ReplayDeadLetters, localize)
	return &pb.ReplayDeadLettersResponse{Effect: effect, Failures: failures}, err
}

func (v groupService) DeleteDeadLetters(ctx context.Context, req *pb.DeleteDeadLettersRequest) (*pb.DeleteDeadLettersResponse, error) {
	if err := checkDeadLetterID(req.Id); err != nil {
		return nil, err
	}
	if req.GetLocalOnly() {
		n, err := v.changeDeadLetters(ctx, req, req.GetId(), v.s.cfg.Groups.DeleteDeadLetters)
		return &pb.DeleteDeadLettersResponse{Effect: newEffect(req, counts{"dead_letters_deleted": n}), Failures: v.describeOwnFailure(err)}, nil
	}
	localize := func(k groupinfo.Key) *pb.DeleteDeadLettersRequest {
		return &pb.DeleteDeadLettersRequest{Name: k.Name, Topic: k.Filter, Mountpoint: k.Mountpoint, Id: req.Id, DryRun: req.GetDryRun(), LocalOnly: true}
	}
	effect, failures, err := changePartitions(ctx, v, req, v.DeleteDeadLetters, pb.GroupServiceClient.DeleteDeadLetters, localize)
	return &pb.DeleteDeadLettersResponse{Effect: effect, Failures: failures}, err
}

// checkDeadLetterID keeps an unset variable in a script from selecting all dead letters.
func checkDeadLetterID(id *string) error {
	if id != nil && *id == "" {
		return apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "the id is empty; omit it to select all dead letters", "argument", "id")
	}
	return nil
}

// changeDeadLetters calls change, or in a dry run counts the selected dead letters of this node.
func (v groupService) changeDeadLetters(ctx context.Context, req partitionRequest, id string,
	change func(context.Context, groupinfo.Key, groupinfo.Selection) (int, error),
) (n int, err error) {
	k := groupspec.KeyOf(req)
	switch {
	case !req.GetDryRun():
		return change(ctx, k, groupinfo.Selection{ID: id})
	case id == "":
		return int(v.readOwnFigures(k).GetDeadLetters()), nil
	}
	err = v.s.cfg.Groups.DeadLetters(k, id, func(d groupinfo.DeadLetter) bool {
		n = oneIf(d.ID == id)
		return false
	})
	return n, err
}

func (v groupService) ShowDeadLetters(ctx context.Context, req *pb.ShowDeadLettersRequest) (*pb.ShowDeadLettersResponse, error) {
	list := v.listAllDeadLetters
	if req.GetLocalOnly() {
		list = v.listOwnDeadLetters
	}
	resp, err := list(ctx, req)
	if l := limitsOf(ctx); l.MaxBytes > 0 && proto.Size(resp) > l.MaxBytes {
		return nil, l.Refuse("the dead letters", "request fewer rows, or use the operator role")
	}
	return resp, err
}

func (v groupService) listAllDeadLetters(ctx context.Context, req *pb.ShowDeadLettersRequest) (*pb.ShowDeadLettersResponse, error) {
	g, err := v.findGroup(ctx, req)
	if err != nil {
		return nil, err
	}
	local := proto.CloneOf(req)
	local.Topic, local.Mountpoint, local.LocalOnly = g.Filter, g.Mountpoint, true
	parts, failures, err := askForGroups(ctx, v.s, g, v.listOwnDeadLetters, pb.GroupServiceClient.ShowDeadLetters, local)
	var letters []*pb.GroupJob
	for _, part := range parts {
		letters = append(letters, part.GetDeadLetters()...)
	}
	size, next := groupPageSize(req.GetLimit()), ""
	if letters = groupstats.FirstJobs(letters, size+1); len(letters) > size {
		letters, next = letters[:size], letters[size].GetId()
	}
	return &pb.ShowDeadLettersResponse{DeadLetters: letters, NextPageToken: next, Failures: failures}, err
}

// listOwnDeadLetters returns one dead letter more than fits on the page, whose id is the token of the next page.
func (v groupService) listOwnDeadLetters(ctx context.Context, req *pb.ShowDeadLettersRequest) (*pb.ShowDeadLettersResponse, error) {
	resp, id, maxPayload := &pb.ShowDeadLettersResponse{}, req.GetId(), jobPreviewBytes
	if id != "" {
		maxPayload = math.MaxInt
	}
	err := v.s.cfg.Groups.DeadLetters(groupspec.KeyOf(req), cmp.Or(id, req.GetPageToken()), func(d groupinfo.DeadLetter) bool {
		if id == "" || d.ID == id {
			j := v.describeJob(d.Job, maxPayload)
			j.Reason, j.Member, j.DeadAt = d.Reason, d.Member, timestamp(d.Died)
			resp.DeadLetters = append(resp.DeadLetters, j)
		}
		return id == "" && len(resp.GetDeadLetters()) <= groupPageSize(req.GetLimit()) && ctx.Err() == nil
	})
	return resp, cmp.Or(err, ctx.Err())
}
