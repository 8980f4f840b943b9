package admin

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/search"
	"github.com/mqadmin/mqadmin/internal/admin/trace"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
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

// maxTracedRoutes limits the search for a similar subscription, which a trace repeats for each unmatched message.
const maxTracedRoutes = 5000

func (v traceService) TraceTopic(req *pb.TraceTopicRequest, stream grpc.ServerStreamingServer[pb.TraceTopicResponse]) error {
	if err := checkTracedFilter(req.GetTopic()); err != nil {
		return err
	}
	o, err := readTraceLimits(req, req.TruncPayload)
	if err != nil {
		return err
	}
	o.ID.Mountpoint, o.Filter = req.GetMountpoint(), req.GetTopic()
	t := topicTrace{s: v.s, options: o, request: proto.CloneOf(req)}
	t.request.LocalOnly = true
	if req.GetLocalOnly() {
		return t.runHere(stream.Context(), stream.Send)
	}
	return traceCluster(stream.Context(), v.s, t, stream.Send)
}

func checkTracedFilter(filter string) error {
	if filter == "" {
		return missing("topic", "the topic is missing")
	}
	if err := topic.ValidateFilter(filter, 0); err != nil {
		return apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "invalid topic filter: "+err.Error(), "argument", "topic")
	}
	if _, inner, isShared := topic.SplitShare(topic.ExpandQueue(filter)); isShared {
		return apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT,
			fmt.Sprintf("messages are published without $share/GROUP/ or $queue/, so trace the topic %q", inner), "argument", "topic")
	}
	return nil
}

// topicTrace is the traceSubject for the messages of a topic.
type topicTrace struct {
	s       *Server
	options trace.Options
	request *pb.TraceTopicRequest // for the other members
}

func (t topicTrace) runHere(ctx context.Context, send func(*pb.TraceTopicResponse) error) error {
	return t.s.runTrace(ctx, t.options, func(e trace.Event) error {
		line := &pb.TraceTopicResponse{Time: timestamppb.New(e.At), Node: t.s.cfg.Name, Text: e.Text, Started: e.Existing != nil}
		if e.Message != nil {
			line.Message = trace.ConvertRecord(e.Message)
			t.addCause(ctx, line.Message)
			line.Text, line.Details = trace.Summarize(line.Message), trace.ExplainFate(line.Message)
		}
		return send(line)
	})
}

// addCause adds the rule that has denied a message, or a subscription that it nearly matches. Both searches are too slow for the router.
func (t topicTrace) addCause(ctx context.Context, m *pb.TracedMessage) {
	mountpoint := t.options.ID.Mountpoint
	switch {
	case m.GetFate() == pb.MessageFate_MESSAGE_FATE_UNMATCHED:
		found, _ := search.FindSimilar(ctx, t.s.cfg.Routes, mountpoint, []string{m.GetTopic()}, maxTracedRoutes) // it fails only when the trace ends
		m.Similar = found[m.GetTopic()]
	case m.GetReason() == hook.DeniedCause:
		client := &hook.Client{ID: message.SessionID{Mountpoint: mountpoint, ClientID: m.GetClientId()}, Username: m.GetUser(), HasUsername: m.GetUser() != ""}
		m.Rule = describeDenyRule(t.s.cfg.Access.CheckAccess(client, true, m.GetTopic()))
	}
}

// describeDenyRule returns "" if the rule was deleted in the meantime.
func describeDenyRule(check *pb.CheckAccessResponse) string {
	rule := check.GetRule()
	if check.GetAllowed() || rule == nil {
		return ""
	}
	subject := "all clients"
	if rule.GetUser() != "" {
		subject = fmt.Sprintf("user %q", rule.GetUser())
	}
	text := fmt.Sprintf("the rule %s %q for %s", rule.GetAccess(), rule.GetTopic(), subject)
	if check.GetFile() != "" {
		text += fmt.Sprintf(", in line %d of %s", check.GetLine(), check.GetFile())
	}
	return text
}

func (t topicTrace) openOn(ctx context.Context, conn grpc.ClientConnInterface) (grpc.ServerStreamingClient[pb.TraceTopicResponse], error) {
	return pb.NewTraceServiceClient(conn).TraceTopic(ctx, t.request)
}

func (topicTrace) setNode(line *pb.TraceTopicResponse, node string) { line.Node = node }

func (topicTrace) hasFound(*pb.TraceTopicResponse) bool { return false }

func (topicTrace) newNotice(node, text string, failure error) *pb.TraceTopicResponse {
	return &pb.TraceTopicResponse{Time: timestamppb.Now(), Node: node, Text: text, Missing: failure != nil, Outdated: isOutdated(failure)}
}
