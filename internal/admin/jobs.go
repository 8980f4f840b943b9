package admin

import (
	"context"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

type doctorService struct {
	pb.UnsafeDoctorServiceServer // a new method must not compile until written
	s                            *Server
}

func (d doctorService) CheckCluster(ctx context.Context, _ *pb.CheckClusterRequest) (*pb.CheckClusterResponse, error) {
	return d.s.cfg.CheckCluster(ctx)
}
