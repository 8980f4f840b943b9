package admin

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
)

// ReleaseJobs treats a client without a session as one without jobs, because the first call ends a clean session.
func (v groupService) ReleaseJobs(ctx context.Context, req *pb.ReleaseJobsRequest) (*pb.ReleaseJobsResponse, error) {
	id, err := sessionID(req)
	if err != nil {
		return nil, err
	}
	if req.GetLocalOnly() {
		return v.releaseOwnJobs(ctx, req)
	}
	g, err := v.findGroup(ctx, req)
	if err != nil {
		return nil, err
	}
	id.Mountpoint = g.Mountpoint
	connection, err := v.s.planDisconnect(ctx, id, false)
	if err != nil {
		return nil, err
	}
	if connection.GetNode() == "" {
		effect := newEffect(req, nil)
		effect.Warnings = []string{fmt.Sprintf("there is no session for %s", id)}
		return &pb.ReleaseJobsResponse{Effect: effect}, nil
	}
	local := &pb.ReleaseJobsRequest{
		Name: g.Name, Topic: g.Filter, Mountpoint: g.Mountpoint, ClientId: id.ClientID, Until: req.GetUntil(), DryRun: req.GetDryRun(), LocalOnly: true,
	}
	resp, err := onOwner(ctx, v.s, id, false, func() (*pb.ReleaseJobsResponse, error) {
		return v.releaseOwnJobs(ctx, local)
	}, func(conn grpc.ClientConnInterface) (*pb.ReleaseJobsResponse, error) {
		return pb.NewGroupServiceClient(conn).ReleaseJobs(ctx, local)
	})
	if resp.GetEffect().GetChanged() && connection.GetDisconnected() {
		resp.Effect.Counts["connections_closed"] = 1
	}
	return resp, err
}

// releaseOwnJobs counts first, so that a client without jobs of the group keeps its connection.
func (v groupService) releaseOwnJobs(ctx context.Context, req *pb.ReleaseJobsRequest) (*pb.ReleaseJobsResponse, error) {
	s, err := groupspec.JobSelector{Until: req.GetUntil()}.ToSelection(nil)
	if err != nil {
		return nil, explainFieldError(err)
	}
	k := groupspec.KeyOf(req)
	returned, dead, err := v.s.cfg.Groups.ReleaseJobs(ctx, k, req.GetClientId(), s.Until, true)
	if err == nil && returned+dead > 0 && !req.GetDryRun() {
		returned, dead, err = v.s.cfg.Groups.ReleaseJobs(ctx, k, req.GetClientId(), s.Until, false)
	}
	if errors.Is(err, queue.ErrLaterJobs) {
		return nil, status.Error(AboveCeiling, err.Error())
	}
	if err != nil && !errors.Is(err, queue.ErrNoSession) {
		return nil, fmt.Errorf("releasing the jobs of %.200q: %w", req.GetClientId(), err)
	}
	return &pb.ReleaseJobsResponse{Effect: newEffect(req, counts{"jobs_returned": returned, "dead_letters_added": dead})}, nil
}
