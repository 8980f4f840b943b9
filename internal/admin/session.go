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

// batchRows is how many rows travel in one message.
const batchRows = 64

func (ss sessionService) ShowSessions(req *pb.ShowSessionsRequest, stream grpc.ServerStreamingServer[pb.ShowSessionsResponse]) error {
	q, err := ss.s.newSessionQuery(stream.Context(), req)
	if err != nil {
		return err
	}
	rows := batches[*pb.SessionRow]{send: func(rows []*pb.SessionRow) error { return stream.Send(&pb.ShowSessionsResponse{Rows: rows}) }}
	sum, err := ss.s.sessions(stream.Context(), q, func(row *pb.SessionRow) error { return rows.add(row) })
	if err != nil {
		return err
	}
	return stream.Send(&pb.ShowSessionsResponse{Rows: rows.rows, Summary: sum}) // several rows in one message
}

func (ss sessionService) DisconnectSession(ctx context.Context, req *pb.DisconnectSessionRequest) (*pb.DisconnectSessionResponse, error) {
	if _, err := sessionID(req); err != nil {
		return nil, err
	}
	return ss.s.cfg.Cluster.Disconnect(ctx, req)
}
