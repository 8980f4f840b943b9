package admin

import (
	"cmp"
	"context"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
)

// longestWait bounds one call that waits. The caller repeats the call, and its credentials are then checked again.
const longestWait = time.Minute

type readinessService struct {
	pb.UnsafeReadinessServiceServer // a new method must not compile until written
	s                               *Server
}

func (r readinessService) WaitForCluster(ctx context.Context, req *pb.WaitForClusterRequest) (*pb.WaitForClusterResponse, error) {
	if err := checkMaxWait(req.GetMaxWait().AsDuration()); err != nil {
		return nil, err
	}
	return readiness.WaitForCluster(ctx, r.fetchCluster, req)
}

func (r readinessService) CheckSafeToStop(ctx context.Context, req *pb.CheckSafeToStopRequest) (*pb.CheckSafeToStopResponse, error) {
	if err := checkMaxWait(req.GetMaxWait().AsDuration()); err != nil {
		return nil, err
	}
	// The check of the restart comes first, because that of the cluster may use up the caller's time.
	return r.s.cfg.CheckRestart(ctx).CheckSafeToStop(ctx, r.fetchCluster, req)
}

func (r readinessService) ReserveStop(ctx context.Context, req *pb.ReserveStopRequest) (*pb.ReserveStopResponse, error) {
	limit := cmp.Or(req.GetTimeLimit().AsDuration(), readiness.DefaultReservation)
	if limit < 0 {
		return nil, invalidArgument("time_limit", "time_limit must be positive")
	}
	if err := checkMaxWait(req.GetMaxWait().AsDuration()); err != nil {
		return nil, err
	}
	restart := r.s.cfg.CheckRestart(ctx)
	isMember := restart.Standing != readiness.Removed
	check, err := restart.CheckSafeToStop(ctx, r.fetchCluster, &pb.CheckSafeToStopRequest{MaxWait: req.GetMaxWait()})
	if check.GetSafeToStop() && isMember && !req.GetDryRun() {
		check, err = r.s.cfg.Reserver.Reserve(ctx, r.fetchCluster, limit)
	}
	if err != nil {
		return nil, err
	}
	return &pb.ReserveStopResponse{
		SafeToStop: check.GetSafeToStop(), Problem: check.GetProblem(), Node: check.GetNode(), Warnings: check.GetWarnings(), Lasting: check.GetLasting(),
		Effect: newEffect(req, counts{"stops_reserved": oneIf(check.GetSafeToStop() && isMember)}),
	}, nil
}

func (r readinessService) fetchCluster(ctx context.Context) (*pb.ShowClusterResponse, error) {
	return clusterService{s: r.s}.ShowCluster(ctx, &pb.ShowClusterRequest{})
}

func checkMaxWait(d time.Duration) error {
	if d < 0 || d > longestWait {
		return invalidArgument("max_wait", "max_wait must be between 0s and 60s; to wait longer, repeat the call")
	}
	return nil
}
