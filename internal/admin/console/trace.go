package console

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// tracePage is the form that starts a trace. It opens with the client or the topic of the address.
type tracePage struct{ ClientID, Topic, Mountpoint string }

// packetLine is a packet of a client, or a notice about the trace.
type packetLine struct{ *pb.TraceClientResponse }

// Sender names the side of the connection that has sent the packet. It is empty for a notice.
func (l packetLine) Sender() string {
	switch l.GetDirection() {
	case pb.TraceDirection_TRACE_DIRECTION_RECEIVED:
		return "client"
	case pb.TraceDirection_TRACE_DIRECTION_SENT:
		return "broker"
	default:
		return ""
	}
}

// messageLine is a message and its outcome, or a notice about the trace.
type messageLine struct {
	*pb.TraceTopicResponse
	Mountpoint string
}

// Class is the colour of the outcome.
func (l messageLine) Class() string {
	switch l.GetMessage().GetFate() {
	case pb.MessageFate_MESSAGE_FATE_DENIED, pb.MessageFate_MESSAGE_FATE_REFUSED, pb.MessageFate_MESSAGE_FATE_LOST:
		return "bad"
	case pb.MessageFate_MESSAGE_FATE_UNMATCHED, pb.MessageFate_MESSAGE_FATE_WAITING:
		return "warn"
	default:
		return "ok"
	}
}

// previewTraced is preview for a payload of a trace, whose whole size is unknown.
func previewTraced(b []byte, isCut bool) payload {
	size := int64(len(b))
	if isCut {
		size++
	}
	p := previewUpTo(livePayload, b, size)
	if isCut {
		p.Text, p.More = p.Text+" …", 0
	}
	return p
}

func (s *Console) showClientTrace(r *request) error {
	var p tracePage
	p.Mountpoint, p.ClientID = clientOf(r.URL.Query())
	s.render(r, http.StatusOK, "trace-client", "Trace a client", p)
	return nil
}

func (s *Console) showTopicTrace(r *request) error {
	q := r.URL.Query()
	s.render(r, http.StatusOK, "trace-topic", "Trace a topic", tracePage{Topic: q.Get("topic"), Mountpoint: q.Get("mountpoint")})
	return nil
}

// readTraceRate returns the number of lines in a second at which a trace ends.
func (r *request) readTraceRate() (uint32, error) {
	rate, err := strconv.ParseUint(r.PostForm.Get("rate"), 10, 32)
	if err != nil || rate == 0 {
		return 0, status.Error(codes.InvalidArgument, "the limit must be a positive number")
	}
	return uint32(rate), nil
}

// traceClient streams the packets of a client.
func (s *Console) traceClient(r *request) error {
	rate, err := r.readTraceRate()
	if err != nil {
		return err
	}
	return liveTable[pb.TraceClientResponse, packetLine]{
		page: "trace-client",
		open: func(ctx context.Context) (grpc.ServerStreamingClient[pb.TraceClientResponse], error) {
			return pb.NewTraceServiceClient(r.conn).TraceClient(ctx, &pb.TraceClientRequest{
				ClientId: r.formName("id"), Mountpoint: r.formText("mountpoint"),
				RateMax: rate, RateInterval: durationpb.New(time.Second), TruncPayload: new(uint32(livePayload)),
			})
		},
		convert: func(resp *pb.TraceClientResponse) batch[packetLine] {
			return batch[packetLine]{Rows: []packetLine{{resp}}}
		},
	}.serve(s, r)
}

// traceTopic streams the messages of a topic filter.
func (s *Console) traceTopic(r *request) error {
	rate, err := r.readTraceRate()
	if err != nil {
		return err
	}
	mountpoint := r.formText("mountpoint")
	return liveTable[pb.TraceTopicResponse, messageLine]{
		page: "trace-topic",
		open: func(ctx context.Context) (grpc.ServerStreamingClient[pb.TraceTopicResponse], error) {
			return pb.NewTraceServiceClient(r.conn).TraceTopic(ctx, &pb.TraceTopicRequest{
				Topic: r.formName("topic"), Mountpoint: mountpoint,
				RateMax: rate, RateInterval: durationpb.New(time.Second), TruncPayload: new(uint32(livePayload)),
			})
		},
		convert: func(resp *pb.TraceTopicResponse) batch[messageLine] {
			return batch[messageLine]{Rows: []messageLine{{resp, mountpoint}}}
		},
	}.serve(s, r)
}

// stopTraces ends the running trace, even if another user has started it.
func stopTraces(r *request) (any, error) {
	return pb.NewTraceServiceClient(r.conn).StopTraces(r.Context(), &pb.StopTracesRequest{})
}
