package admin

import (
	"cmp"
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/human"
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
	if req.Mark != nil {
		if err := ss.refuseLaterMessages(ctx, id, req); err != nil {
			return nil, err
		}
		req = proto.CloneOf(req)
		req.Mark = nil
	}
	var lostJobs, lostMessages uint64
	if !req.GetLocalOnly() {
		lostJobs = ss.s.previewDisconnects(ctx, []message.SessionID{id}, req.GetCleanup())
	}
	if !req.GetLocalOnly() && req.GetCleanup() {
		lostMessages = ss.s.countWaiting(ctx, id)
	}
	var resp *pb.DisconnectSessionResponse
	if req.GetDryRun() {
		resp, err = ss.s.planDisconnect(ctx, id, req.GetCleanup())
	} else {
		resp, err = ss.s.cfg.Owners.Disconnect(ctx, req)
	}
	if resp.GetDisconnected() || resp.GetCleaned() {
		resp.DeletedJobs, resp.DeletedMessages = lostJobs, lostMessages
	}
	return resp, err
}

// refuseLaterMessages checks the mark of a request. A message that arrives between the check and the deletion is lost like one that
// arrives just after it.
func (ss sessionService) refuseLaterMessages(ctx context.Context, id message.SessionID, req *pb.DisconnectSessionRequest) error {
	mark, err := parseMark(req.Mark)
	if err != nil || ss.s.cfg.Owners.Owner(id) == "" {
		return err
	}
	_, err = onOwner(ctx, ss.s, id, req.GetLocalOnly(), func() (*pb.DisconnectSessionResponse, error) {
		waiting, inFlight, err := ss.s.cfg.QueueMarks.CountLater(id, *mark)
		if later := waiting + inFlight; later > 0 {
			return nil, status.Errorf(AboveCeiling, "the session of %s has got %s meanwhile", id, human.Count(later, "message"))
		}
		return nil, err
	}, func(conn grpc.ClientConnInterface) (*pb.DisconnectSessionResponse, error) {
		return pb.NewSessionServiceClient(conn).DisconnectSession(ctx, &pb.DisconnectSessionRequest{
			ClientId: id.ClientID, Mountpoint: id.Mountpoint, Mark: req.Mark, LocalOnly: true, DryRun: true,
		})
	})
	return err
}

// planDisconnect returns the result that disconnecting a session would have. It changes nothing.
func (s *Server) planDisconnect(ctx context.Context, id message.SessionID, cleanup bool) (*pb.DisconnectSessionResponse, error) {
	plan := &pb.DisconnectSessionResponse{Node: s.cfg.Owners.Owner(id)}
	if plan.GetNode() == "" {
		return plan, nil
	}
	row, err := s.readSession(ctx, id)
	plan.Cleaned, plan.Disconnected = cleanup, row.GetIsOnline()
	return plan, err
}

// countWaiting returns 0 for a session whose node does not answer. That is no reason to refuse its deletion.
func (s *Server) countWaiting(ctx context.Context, id message.SessionID) uint64 {
	row, _ := s.readSession(ctx, id)
	return uint64(row.GetQueueSize())
}

// readSession returns the state and the queue size of a session, or nil if no node that answers has it.
func (s *Server) readSession(ctx context.Context, id message.SessionID) (row *pb.SessionRow, err error) {
	req := &pb.ShowSessionsRequest{Fields: []string{"is_online", "queue_size"}, Limit: 1, Filters: []*pb.Filter{
		{Field: "client_id", Operator: pb.Filter_OPERATOR_EQUAL, Value: id.ClientID},
		{Field: "mountpoint", Operator: pb.Filter_OPERATOR_EQUAL, Value: id.Mountpoint},
	}}
	err = s.lists.ShowSessions(ctx, limitsOf(ctx), req, func(resp *pb.ShowSessionsResponse) error {
		row = cmp.Or(row, cmp.Or(resp.GetRows()...))
		return nil
	})
	return row, err
}
