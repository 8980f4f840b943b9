package observecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// NewTrace returns the command "trace".
func NewTrace(f *command.Factory) *cobra.Command {
	return command.NewGroup("trace", "Trace the packets of a client or the messages of a topic",
		"A trace follows one client or one topic filter on all nodes. A rate limit keeps the trace from\n"+
			"slowing down the broker. Only one trace can run at a time.",
		"  mqadmin trace topic=jobs/# --for 1m\n  mqadmin trace client client-id=alpha --for 1m",
		newTraceClient(f), newTraceTopic(f), newTraceStopAll(f))
}

type traceClientOptions struct{ client, mountpoint string }

func newTraceClient(f *command.Factory) *cobra.Command {
	var o traceClientOptions
	s := traceStream[pb.TraceClientResponse]{columns: packetColumns, format: o.formatPacket, cells: o.listPacketCells}
	s.open = func(ctx context.Context, c pb.TraceServiceClient) (grpc.ServerStreamingClient[pb.TraceClientResponse], error) {
		return c.TraceClient(ctx, &pb.TraceClientRequest{
			ClientId: o.client, Mountpoint: o.mountpoint, RateMax: uint32(s.rateMax), RateInterval: s.interval(), TruncPayload: new(uint32(s.truncate)),
		})
	}
	cmd := &cobra.Command{
		Use:   "client",
		Short: "Print the packets that a client sends and receives",
		Long: "Prints every packet that a client sends or receives, on any node. The trace also covers connections\n" +
			"that the client opens later, and connections that the broker refuses. Passwords are not shown.\n\n" +
			"The trace ends when you press Ctrl-C, or after the duration given with --for. The trace also ends if\n" +
			"it sees more than --rate-max packets within one --rate-interval. If the trace ends with \"Trace rate\n" +
			"limit triggered\", increase --rate-max.",
		Example: "  mqadmin trace client client-id=alpha\n" +
			"  mqadmin trace client client-id=alpha --rate-max=10000 --trunc-payload=20 --for 30s",
		RunE: func(cmd *cobra.Command, _ []string) error { return s.follow(cmd.Context(), f) },
	}
	kv.Bind(cmd,
		kv.Arg{Key: "client-id", Usage: "MQTT client id", Value: &o.client, Required: true},
		kv.Arg{Key: "mountpoint", Usage: "mountpoint of the client", Value: &o.mountpoint})
	kv.ImplyByKey(cmd, "client-id")
	s.bind(cmd, "packets")
	command.MarkHTTP(cmd, "client-id", "for", "mountpoint", "rate-interval", "rate-max", "trunc-payload")
	return cmd
}

// formatPacket returns a line with its details below.
func (o *traceClientOptions) formatPacket(e *pb.TraceClientResponse) string {
	var b strings.Builder
	b.WriteString(formatOrigin(e.GetTime(), e.GetNode()))
	if e.GetConnection() != "" {
		b.WriteString(" <" + output.Escape(e.GetConnection()) + ">")
	}
	switch e.GetDirection() {
	case pb.TraceDirection_TRACE_DIRECTION_RECEIVED:
		b.WriteString(" MQTT RECV: ")
	case pb.TraceDirection_TRACE_DIRECTION_SENT:
		b.WriteString(" MQTT SEND: ")
	case pb.TraceDirection_TRACE_DIRECTION_UNSPECIFIED:
		b.WriteString(" ")
	}
	if e.GetDirection() != pb.TraceDirection_TRACE_DIRECTION_UNSPECIFIED {
		if o.mountpoint != "" {
			fmt.Fprintf(&b, "MP: %q ", o.mountpoint)
		}
		fmt.Fprintf(&b, "CID: %q ", o.client)
	}
	b.WriteString(output.Escape(e.GetText()) + "\n")
	for _, d := range e.GetDetails() {
		b.WriteString(formatDetail(d))
	}
	if e.Payload != nil {
		b.WriteString(formatDetail(formatPayload(e.GetPayload(), e.GetPayloadCut())))
	}
	return b.String()
}

// packetColumns are those of the formats for programs.
var packetColumns = []string{"time", "direction", "client_id", "mountpoint", "connection", "packet", "text", "details", "payload", "payload_cut", "node"}

func (o *traceClientOptions) listPacketCells(e *pb.TraceClientResponse) []any {
	cells := make([]any, len(packetColumns))
	cells[0], cells[6], cells[10] = e.GetTime().AsTime(), e.GetText(), e.GetNode()
	if e.GetDirection() != pb.TraceDirection_TRACE_DIRECTION_UNSPECIFIED {
		cells[1] = "sent"
		if e.GetDirection() == pb.TraceDirection_TRACE_DIRECTION_RECEIVED {
			cells[1] = "received"
		}
		cells[2], cells[3], cells[4], cells[5] = o.client, o.mountpoint, e.GetConnection(), e.GetPacket()
	}
	if len(e.GetDetails()) > 0 {
		cells[7] = strings.Join(e.GetDetails(), "\n")
	}
	if e.Payload != nil {
		cells[8], cells[9] = e.GetPayload(), e.GetPayloadCut()
	}
	return cells
}

func newTraceStopAll(f *command.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "stop_all",
		Short:   "Stop the running trace",
		Long:    "Stops the running trace and notifies the user who started it. The command also succeeds if no trace is running.",
		Example: "  mqadmin trace stop_all",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return stopAllTraces(cmd.Context(), f)
		},
	}
	command.MarkPerNode(cmd)
	command.MarkChanging(cmd)
	command.MarkHTTP(cmd)
	return cmd
}

func stopAllTraces(ctx context.Context, f *command.Factory) error {
	resp, err := command.Ask(ctx, f, pb.NewTraceServiceClient, pb.TraceServiceClient.StopTraces, &pb.StopTracesRequest{})
	if err != nil {
		return err
	}
	if resp.GetStopped() == 0 {
		return f.Unchanged("Done", "no trace was running")
	}
	return f.Changed("Done", command.Counts{"traces_stopped": uint64(resp.GetStopped())})
}

func newTraceTopic(f *command.Factory) *cobra.Command {
	var filter, mountpoint string
	s := traceStream[pb.TraceTopicResponse]{
		columns: []string{"time", "node", "fate", "topic", "qos", "client_id", "user", "address", "text", "details", "payload", "payload_cut"},
		format:  formatMessage, cells: listMessageCells,
	}
	s.open = func(ctx context.Context, c pb.TraceServiceClient) (grpc.ServerStreamingClient[pb.TraceTopicResponse], error) {
		return c.TraceTopic(ctx, &pb.TraceTopicRequest{
			Topic: filter, Mountpoint: mountpoint, RateMax: uint32(s.rateMax), RateInterval: s.interval(), TruncPayload: new(uint32(s.truncate)),
		})
	}
	cmd := &cobra.Command{
		Use:   "topic",
		Short: "Print the sender and the fate of each message on a topic",
		Long: "Prints each message that is published to a matching topic, on any node. The trace says who sent the\n" +
			"message, and whether it was denied, refused, retained, or matched by nobody. It names the sessions,\n" +
			"groups, sinks and bridges that got the message, and reports if one of them drops it. For a job, it\n" +
			"has the ID and the result of each attempt. The trace is not a subscriber, so it changes nothing.\n\n" +
			"The trace ends when you press Ctrl-C, or after the duration given with --for. It ends with an error if\n" +
			"one node sees more than --rate-max messages within one --rate-interval. In that case, choose a\n" +
			"narrower filter, or increase --rate-max.",
		Example: "  mqadmin trace topic=jobs/#\n" +
			"  mqadmin trace topic topic=plant/+/temperature --rate-max=10000 --for 30s",
		RunE: func(cmd *cobra.Command, _ []string) error { return s.follow(cmd.Context(), f) },
	}
	kv.Bind(cmd,
		kv.Arg{Key: "topic", Usage: "topic or topic filter", Value: &filter, Required: true},
		kv.Arg{Key: "mountpoint", Usage: "mountpoint of the topic", Value: &mountpoint})
	kv.ImplyByKey(cmd, "topic")
	s.bind(cmd, "messages")
	command.MarkHTTP(cmd, "for", "mountpoint", "rate-interval", "rate-max", "topic", "trunc-payload")
	return cmd
}

// formatMessage labels the payload, so that it cannot pass for a line of the fate.
func formatMessage(line *pb.TraceTopicResponse) string {
	var b strings.Builder
	b.WriteString(formatOrigin(line.GetTime(), line.GetNode()) + " " + output.Escape(line.GetText()) + "\n")
	if m := line.GetMessage(); len(m.GetPayload()) > 0 {
		b.WriteString(formatDetail("payload: " + formatPayload(m.GetPayload(), m.GetPayloadCut())))
	}
	for _, detail := range line.GetDetails() {
		b.WriteString(formatDetail(detail))
	}
	return b.String()
}

func listMessageCells(line *pb.TraceTopicResponse) []any {
	var fate, qos, payload, isCut any
	m := line.GetMessage()
	if m != nil {
		fate, qos = strings.ToLower(strings.TrimPrefix(m.GetFate().String(), "MESSAGE_FATE_")), output.Value(m.Qos)
	}
	if m != nil && m.Payload != nil {
		payload, isCut = m.GetPayload(), m.GetPayloadCut()
	}
	return []any{
		line.GetTime().AsTime(), line.GetNode(), fate, output.OrNone(m.GetTopic()), qos, output.OrNone(m.GetClientId()), output.OrNone(m.GetUser()),
		output.OrNone(m.GetAddress()), line.GetText(), output.OrNone(strings.Join(line.GetDetails(), "\n")), payload, isCut,
	}
}

// traceLimits are the flags that both kinds of trace have.
type traceLimits struct {
	rateMax, rateInterval, truncate int
	duration                        time.Duration
}

// bind adds the flags to cmd. unit is the noun for the counted items in the help of the rate limit.
func (l *traceLimits) bind(cmd *cobra.Command, unit string) {
	fs := cmd.Flags()
	fs.IntVar(&l.rateMax, "rate-max", 2000, "end the trace if there are more "+unit+" than this within --rate-interval")
	l.rateInterval = 100
	fs.Var(command.InMilliseconds(&l.rateInterval), "rate-interval", "period for --rate-max")
	fs.IntVar(&l.truncate, "trunc-payload", 200, "maximum number of payload bytes to show")
	fs.DurationVar(&l.duration, "for", 0, "stop after this duration (default: when interrupted)")
}

func (l traceLimits) check() error {
	switch {
	case l.rateMax <= 0 || l.rateMax > math.MaxInt32:
		return command.Usage("--rate-max must be a positive number")
	case l.rateInterval <= 0:
		return command.Usage("--rate-interval must be a positive number of milliseconds")
	case l.truncate < 0 || l.truncate > math.MaxInt32:
		return command.Usage("--trunc-payload must be a number of bytes")
	case l.duration < 0:
		return command.Usage("--for must be a positive duration")
	}
	return nil
}

func (l traceLimits) interval() *durationpb.Duration {
	return durationpb.New(time.Duration(l.rateInterval) * time.Millisecond)
}

// traceStream is one kind of trace, which consists of values of Line.
type traceStream[Line any] struct {
	traceLimits
	columns []string // of the formats for programs
	open    func(context.Context, pb.TraceServiceClient) (grpc.ServerStreamingClient[Line], error)
	// format returns a line for people, and cells returns it as a row.
	format func(*Line) string
	cells  func(*Line) []any
}

// traceStartTimeout is how long a trace with a shorter --for waits for the broker to begin it.
const traceStartTimeout = 5 * time.Second

// follow prints each line at once, until the trace ends.
func (s traceStream[Line]) follow(ctx context.Context, f *command.Factory) error {
	if err := s.check(); err != nil {
		return err
	}
	ctx, cancel := f.UntilOutputCloses(ctx)
	defer cancel()
	conn, err := f.Conn(ctx)
	if err != nil {
		return err
	}
	f.StreamResponses()
	t := f.Table(s.columns...)
	onStart := func() {}
	if s.duration > 0 { // the time counts from the first event, which says that the trace has begun
		timer := time.AfterFunc(max(s.duration, traceStartTimeout), cancel)
		defer timer.Stop()
		onStart = sync.OnceFunc(func() { timer.Reset(s.duration) })
	}
	receive := command.Follow(ctx, f, func(ctx context.Context) (grpc.ServerStreamingClient[Line], error) {
		return s.open(ctx, pb.NewTraceServiceClient(conn))
	})
	for err == nil {
		var line *Line
		if line, err = receive(); err == nil {
			onStart()
			err = s.write(f, t, line)
		}
	}
	ended := errors.Is(err, io.EOF) || ctx.Err() != nil && (status.Code(err) == codes.Canceled || errors.Is(err, context.Canceled))
	if !ended { // the caller has not ended it
		return err
	}
	if f.OutputFormat() == output.Human {
		return nil
	}
	return t.Close()
}

func (s traceStream[Line]) write(f *command.Factory, t *output.Table, line *Line) error {
	if f.OutputFormat() == output.Human {
		_, err := io.WriteString(f.IO.Out, output.Wrap(s.format(line), f.Room()))
		return err
	}
	if err := t.Row(s.cells(line)...); err != nil {
		return err
	}
	return t.Flush()
}

// formatOrigin returns the beginning of a line.
func formatOrigin(at *timestamppb.Timestamp, node string) string {
	return at.AsTime().UTC().Format("2006-01-02T15:04:05.000Z") + " " + output.Escape(node)
}

func formatDetail(text string) string { return "    " + output.Escape(text) + "\n" }

func formatPayload(payload []byte, isCut bool) string {
	if isCut {
		return string(payload) + "…"
	}
	return string(payload)
}
