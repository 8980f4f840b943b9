// Package tracecmd implements the commands that trace the MQTT packets of a client.
package tracecmd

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

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// New returns the command "trace".
func New(f *command.Factory) *cobra.Command {
	return command.NewGroup("trace", "Trace the MQTT packets of a client",
		"A trace follows one client on all nodes. A rate limit keeps the trace from slowing down the broker.",
		"  mqadmin trace client client-id=alpha --for 1m",
		newClient(f), newStopAll(f))
}

type clientOptions struct {
	client, mountpoint              string
	rateMax, rateInterval, truncate int
	duration                        time.Duration
}

func newClient(f *command.Factory) *cobra.Command {
	var o clientOptions
	cmd := &cobra.Command{
		Use:   "client",
		Short: "Print the packets that a client sends and receives",
		Long: "Prints every packet that a client sends or receives, on any node. The trace also covers connections\n" +
			"that the client opens later, and connections that the broker refuses. Passwords are not shown.\n\n" +
			"The trace ends when you press Ctrl-C, or after the duration given with --for. The trace also ends if\n" +
			"it sees more than --rate-max packets within one --rate-interval. If the trace ends with \"Trace rate\n" +
			"limit triggered\", increase --rate-max.",
		Example: "  mqadmin trace client client-id=alpha\n" +
			"  mqadmin trace client client-id=alpha --rate-max=100 --trunc-payload=20 --for 30s",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.check(); err != nil {
				return err
			}
			return client(cmd.Context(), f, o)
		},
	}
	kv.Bind(cmd,
		kv.Arg{Key: "client-id", Usage: "MQTT client id", Value: &o.client, Required: true},
		kv.Arg{Key: "mountpoint", Usage: "mountpoint of the client", Value: &o.mountpoint})
	fs := cmd.Flags()
	fs.IntVar(&o.rateMax, "rate-max", 10, "end the trace if there are more packets than this within --rate-interval")
	o.rateInterval = 100
	fs.Var(command.InMilliseconds(&o.rateInterval), "rate-interval", "period for --rate-max")
	fs.IntVar(&o.truncate, "trunc-payload", 200, "maximum number of payload bytes to show")
	fs.DurationVar(&o.duration, "for", 0, "stop after this duration (default: when interrupted)")
	command.MarkHTTP(cmd, "client-id", "for", "mountpoint", "rate-interval", "rate-max", "trunc-payload")
	return cmd
}

func (o clientOptions) check() error {
	switch {
	case o.rateMax <= 0 || o.rateMax > math.MaxInt32:
		return command.Usage("--rate-max must be a positive number")
	case o.rateInterval <= 0:
		return command.Usage("--rate-interval must be a positive number of milliseconds")
	case o.truncate < 0 || o.truncate > math.MaxInt32:
		return command.Usage("--trunc-payload must be a number of bytes")
	case o.duration < 0:
		return command.Usage("--for must be a positive duration")
	}
	return nil
}

// startTimeout is how long a trace with a shorter --for waits for the broker to begin it.
const startTimeout = 5 * time.Second

func client(ctx context.Context, f *command.Factory, o clientOptions) error {
	ctx, cancel := f.UntilOutputCloses(ctx)
	defer cancel()
	conn, err := f.Conn(ctx)
	if err != nil {
		return err
	}
	f.StreamResponses()
	t := f.Table(columns...)
	onStart := func() {}
	if o.duration > 0 { // the time counts from the first event, which says that the trace has begun
		timer := time.AfterFunc(max(o.duration, startTimeout), cancel)
		defer timer.Stop()
		onStart = sync.OnceFunc(func() { timer.Reset(o.duration) })
	}
	receive := command.Follow(ctx, f, func(ctx context.Context) (grpc.ServerStreamingClient[pb.TraceClientResponse], error) {
		return pb.NewTraceServiceClient(conn).TraceClient(ctx, &pb.TraceClientRequest{
			ClientId: o.client, Mountpoint: o.mountpoint, RateMax: uint32(o.rateMax),
			RateInterval: durationpb.New(time.Duration(o.rateInterval) * time.Millisecond), TruncPayload: new(uint32(o.truncate)),
		})
	})
	for err == nil {
		var e *pb.TraceClientResponse
		if e, err = receive(); err == nil {
			onStart()
			err = write(f, t, o, e)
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

// columns are those of machines.
var columns = []string{"time", "direction", "client_id", "mountpoint", "connection", "packet", "text", "details", "payload", "payload_cut", "node"}

// write prints one event: as a line with its details below, or as one object in a line.
func write(f *command.Factory, t *output.Table, o clientOptions, e *pb.TraceClientResponse) error {
	if f.OutputFormat() != output.Human {
		return row(t, o, e)
	}
	var b strings.Builder
	b.WriteString(e.GetTime().AsTime().UTC().Format("2006-01-02T15:04:05.000Z"))
	if e.GetNode() != "" {
		b.WriteString(" " + output.Escape(e.GetNode()))
	}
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
		b.WriteString("    " + output.Escape(d) + "\n")
	}
	if e.Payload != nil {
		more := ""
		if e.GetPayloadCut() {
			more = "…"
		}
		b.WriteString("    " + output.Escape(string(e.GetPayload())) + more + "\n")
	}
	_, err := io.WriteString(f.IO.Out, output.Wrap(b.String(), f.Room()))
	return err
}

// row writes one event as a row, at once.
func row(t *output.Table, o clientOptions, e *pb.TraceClientResponse) error {
	cells := make([]any, len(columns))
	cells[0], cells[6] = e.GetTime().AsTime(), e.GetText()
	if e.GetNode() != "" { // older brokers do not send it
		cells[10] = e.GetNode()
	}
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
	if err := t.Row(cells...); err != nil {
		return err
	}
	return t.Flush()
}

func newStopAll(f *command.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "stop_all",
		Short:   "Stop the running trace",
		Long:    "Stops the running trace and notifies the user who started it. The command also succeeds if no trace is running.",
		Example: "  mqadmin trace stop_all",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return stopAll(cmd.Context(), f)
		},
	}
	command.MarkPerNode(cmd)
	command.MarkChanging(cmd)
	command.MarkHTTP(cmd)
	return cmd
}

func stopAll(ctx context.Context, f *command.Factory) error {
	resp, err := command.Ask(ctx, f, pb.NewTraceServiceClient, pb.TraceServiceClient.StopTraces, &pb.StopTracesRequest{})
	if err != nil {
		return err
	}
	if resp.GetStopped() == 0 {
		return f.Unchanged("Done", "no trace was running")
	}
	return f.Changed("Done", command.Counts{"traces_stopped": uint64(resp.GetStopped())})
}
