// Package tracecmd implements the commands that trace the MQTT packets of a client or the messages of a topic.
package tracecmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// New returns the command "trace".
func New(f *command.Factory) *cobra.Command {
	return command.NewGroup("trace", "Trace the packets of a client or the messages of a topic",
		"A trace follows one client or one topic filter on all nodes. A rate limit keeps the trace from\n"+
			"slowing down the broker. Only one trace can run at a time.",
		"  mqadmin trace topic=jobs/# --for 1m\n  mqadmin trace client client-id=alpha --for 1m",
		newClient(f), newTopic(f), newStopAll(f))
}

type clientOptions struct{ client, mountpoint string }

func newClient(f *command.Factory) *cobra.Command {
	var o clientOptions
	s := stream[pb.TraceClientResponse]{columns: packetColumns, format: o.formatPacket, cells: o.listPacketCells}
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
func (o *clientOptions) formatPacket(e *pb.TraceClientResponse) string {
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

func (o *clientOptions) listPacketCells(e *pb.TraceClientResponse) []any {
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
