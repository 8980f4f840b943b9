package admin

import (
	"context"
	"errors"
	"math"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/trace"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Traces show the packets of a client or the messages of a topic on this node; *trace.Tracer is one.
type Traces interface {
	// Run calls emit with each event until ctx ends, the limit is exceeded, or StopAll is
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
	if req.GetClientId() == "" {
		return missing("client-id", "the client id is missing")
	}
	o, err := readTraceLimits(req, req.TruncPayload)
	if err != nil {
		return err
	}
	o.ID = message.SessionID{Mountpoint: req.GetMountpoint(), ClientID: req.GetClientId()}
	t := clientTrace{s: v.s, options: o, request: proto.CloneOf(req)}
	t.request.LocalOnly = true
	if req.GetLocalOnly() {
		return t.runHere(stream.Context(), stream.Send)
	}
	return traceCluster(stream.Context(), v.s, t, stream.Send)
}

// runTrace ends with ABORTED at the rate limit, so that nobody takes the trace for complete.
func (s *Server) runTrace(ctx context.Context, o trace.Options, emit func(trace.Event) error) error {
	err := s.cfg.Traces.Run(ctx, o, emit)
	if errors.Is(err, trace.ErrRate) {
		return status.Errorf(codes.Aborted, "the trace has ended early, because %s exceeded its rate limit; trace less, or raise --rate-max", s.cfg.Name)
	}
	return err
}

// traceRequest has the rate limit of either kind of trace.
type traceRequest interface {
	GetRateMax() uint32
	GetRateInterval() *durationpb.Duration
}

func readTraceLimits(req traceRequest, payload *uint32) (trace.Options, error) {
	o := trace.Options{RateMax: int(req.GetRateMax()), RateInterval: req.GetRateInterval().AsDuration(), Payload: trace.DefaultPayload}
	if o.RateInterval < 0 {
		return o, apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "the rate interval must be positive", "argument", "rate-interval")
	}
	if payload != nil {
		o.Payload = int(min(*payload, math.MaxInt32))
	}
	return o, nil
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

// clientTrace is the traceSubject for the packets of a client.
type clientTrace struct {
	s       *Server
	options trace.Options
	request *pb.TraceClientRequest // for the other members
}

func (t clientTrace) runHere(ctx context.Context, send func(*pb.TraceClientResponse) error) error {
	return t.s.runTrace(ctx, t.options, func(e trace.Event) error {
		out := &pb.TraceClientResponse{
			Time: timestamppb.New(e.At), Direction: traceDirections[e.Direction], Connection: e.Connection,
			Packet: e.Packet, Text: strings.ToValidUTF8(e.Text, "\uFFFD"), Details: e.Details, PayloadCut: e.Cut, Node: t.s.cfg.Name,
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

func (t clientTrace) openOn(ctx context.Context, conn grpc.ClientConnInterface) (grpc.ServerStreamingClient[pb.TraceClientResponse], error) {
	return pb.NewTraceServiceClient(conn).TraceClient(ctx, t.request)
}

func (clientTrace) setNode(line *pb.TraceClientResponse, node string) { line.Node = node }

func (clientTrace) hasFound(first *pb.TraceClientResponse) bool { return first.GetExisting() > 0 }

func (clientTrace) newNotice(node, text string, failure error) *pb.TraceClientResponse {
	line := &pb.TraceClientResponse{Time: timestamppb.Now(), Node: node, Text: text}
	if failure == nil { // it replaces the first line of the node
		line.Existing = new(uint32(0))
	}
	return line
}
