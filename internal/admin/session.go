package admin

import (
	"context"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

type sessionService struct {
	pb.UnsafeSessionServiceServer // a new method must not compile until written
	s                             *Server
}

func (ss sessionService) ShowSessions(req *pb.ShowSessionsRequest, stream grpc.ServerStreamingServer[pb.ShowSessionsResponse]) error {
	return ss.s.lists.ShowSessions(stream.Context(), limitsOf(stream.Context()), req, stream.Send)
}

func (ss sessionService) DisconnectSession(ctx context.Context, req *pb.DisconnectSessionRequest) (*pb.DisconnectSessionResponse, error) {
	if _, err := sessionID(req); err != nil {
		return nil, err
	}
	return ss.s.cfg.Cluster.Disconnect(ctx, req)
}
