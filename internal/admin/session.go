package admin

import (
	"context"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

type sessionService struct {
	pb.UnsafeSessionServiceServer // a new method must not compile until written
	s                             *Server
}

func (ss sessionService) ShowSessions(req *pb.ShowSessionsRequest, stream grpc.ServerStreamingServer[pb.ShowSessionsResponse]) error {
	return ss.s.lists.ShowSessions(stream.Context(), limitsOf(stream.Context()), req, stream.Send)
}

func (ss sessionService) DisconnectSession(ctx context.Context, req *pb.DisconnectSessionRequest) (*pb.DisconnectSessionResponse, error) {
	id, err := sessionID(req)
	if err != nil {
		return nil, err
	}
	var lostJobs uint64
	if !req.GetLocalOnly() {
		lostJobs = ss.s.previewDisconnects(ctx, []message.SessionID{id}, req.GetCleanup())
	}
	var resp *pb.DisconnectSessionResponse
	if req.GetDryRun() {
		resp, err = ss.s.planDisconnect(ctx, id, req.GetCleanup())
	} else {
		resp, err = ss.s.cfg.Owners.Disconnect(ctx, req)
	}
	if resp.GetDisconnected() || resp.GetCleaned() {
		resp.DeletedJobs = lostJobs
	}
	return resp, err
}

// planDisconnect returns the result that disconnecting a session would have. It changes nothing.
func (s *Server) planDisconnect(ctx context.Context, id message.SessionID, cleanup bool) (*pb.DisconnectSessionResponse, error) {
	plan := &pb.DisconnectSessionResponse{Node: s.cfg.Owners.Owner(id)}
	if plan.GetNode() == "" {
		return plan, nil
	}
	req := &pb.ShowSessionsRequest{Fields: []string{"is_online"}, Limit: 1, Filters: []*pb.Filter{
		{Field: "client_id", Operator: pb.Filter_OPERATOR_EQUAL, Value: id.ClientID},
		{Field: "mountpoint", Operator: pb.Filter_OPERATOR_EQUAL, Value: id.Mountpoint},
		{Field: "is_online", Operator: pb.Filter_OPERATOR_EQUAL, Value: "true"},
	}}
	plan.Cleaned = cleanup
	return plan, s.lists.ShowSessions(ctx, limitsOf(ctx), req, func(resp *pb.ShowSessionsResponse) error {
		plan.Disconnected = plan.GetDisconnected() || len(resp.GetRows()) > 0
		return nil
	})
}
