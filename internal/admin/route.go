package admin

import (
	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

type routeService struct {
	pb.UnsafeRouteServiceServer // a new method must not compile until written
	s                           *Server
}

func (rs routeService) ShowRoutes(req *pb.ShowRoutesRequest, stream grpc.ServerStreamingServer[pb.ShowRoutesResponse]) error {
	return rs.s.lists.ShowRoutes(stream.Context(), limitsOf(stream.Context()), req, stream.Send)
}
