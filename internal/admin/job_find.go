package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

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
