package admin

import (
	"context"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/trace"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Traces show packets of clients of this node; *trace.Tracer is one.
type Traces interface {
	// Run calls emit with each event of the client until ctx ends, the limit is exceeded, or StopAll is
	// called. Only the first event has Existing.
	Run(ctx context.Context, o trace.Options, emit func(trace.Event) error) error
	// StopAll returns how many traces it ended.
	StopAll() int
	// CountRunning returns how many traces StopAll would end.
	CountRunning() int
}

type traceService struct {
	pb.UnsafeTraceServiceServer // a new method must not compile until written
	s                           *Server
}

func (v traceService) TraceClient(req *pb.TraceClientRequest, stream grpc.ServerStreamingServer[pb.TraceClientResponse]) error {
	r := trace.Options{
		ID:      message.SessionID{Mountpoint: req.GetMountpoint(), ClientID: req.GetClientId()},
		RateMax: int(req.GetRateMax()), RateInterval: req.GetRateInterval().AsDuration(), Payload: trace.DefaultPayload,
	}
	if r.ID.ClientID == "" {
		return missing("client-id", "the client id is missing")
	}
	if r.RateInterval < 0 {
		return apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "the rate interval must be positive", "argument", "rate-interval")
	}
	if req.TruncPayload != nil {
		r.Payload = int(req.GetTruncPayload())
	}
	if req.GetLocalOnly() || v.s.cfg.Peers == nil {
		return v.s.trace(stream.Context(), r, stream.Send)
	}
	return v.s.traceCluster(stream.Context(), r, req, stream.Send)
}

func (v traceService) StopTraces(_ context.Context, req *pb.StopTracesRequest) (*pb.StopTracesResponse, error) {
	if req.GetDryRun() {
		return &pb.StopTracesResponse{Stopped: uint32(v.s.cfg.Traces.CountRunning())}, nil
	}
	return &pb.StopTracesResponse{Stopped: uint32(v.s.cfg.Traces.StopAll())}, nil
}

// traceDirections has the API's word for each direction.
var traceDirections = map[trace.Direction]pb.TraceDirection{
	trace.Note:     pb.TraceDirection_TRACE_DIRECTION_UNSPECIFIED,
	trace.Received: pb.TraceDirection_TRACE_DIRECTION_RECEIVED,
	trace.Sent:     pb.TraceDirection_TRACE_DIRECTION_SENT,
}

// trace passes the packets of a client of this node, in both directions, to send.
func (s *Server) trace(ctx context.Context, o trace.Options, send func(*pb.TraceClientResponse) error) error {
	return s.cfg.Traces.Run(ctx, o, func(e trace.Event) error {
		out := &pb.TraceClientResponse{
			Time: timestamppb.New(e.At), Direction: traceDirections[e.Direction], Connection: e.Connection,
			Packet: e.Packet, Text: strings.ToValidUTF8(e.Text, "\uFFFD"), Details: e.Details, PayloadCut: e.Cut, Node: s.cfg.Name,
		}
		if e.Existing != nil {
			out.Existing = new(uint32(*e.Existing))
		}
		if e.HasPayload {
			out.Payload = append([]byte{}, e.Payload...)
		}
		return send(out)
	})
}
