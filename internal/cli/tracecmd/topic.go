package tracecmd

import (
	"context"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

func newTopic(f *command.Factory) *cobra.Command {
	var filter, mountpoint string
	s := stream[pb.TraceTopicResponse]{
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
