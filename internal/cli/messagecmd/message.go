// Package messagecmd implements the commands that publish and receive messages through the admin API, and those that list and
// delete retained messages.
package messagecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// maxPayload leaves room for a topic and a mountpoint in a request, which must stay below 1 MiB.
const maxPayload = 768 << 10

// NewPub returns the command "pub".
func NewPub(f *command.Factory) *cobra.Command {
	req := &pb.PublishMessageRequest{}
	var text string
	var fromStdin bool
	cmd := &cobra.Command{
		Use:   "pub",
		Short: "Publish a message",
		Long: "Publishes one message, and returns when the message is in the queues of all subscribers. The command\n" +
			"requires the operator role. No MQTT login is needed, and ACL rules do not apply. For a binary or\n" +
			"empty payload, use --stdin.\n\n" +
			"If a group takes the message, the command prints the ID of the job. If nobody takes it, or if it repeats\n" +
			"a job with the same key, the command says so, and fails with --must-change.",
		Example: "  mqadmin pub topic=plant/oven message=21.5\n  mqadmin pub topic=plant/oven/limit message=250 --retain\n" +
			"  mqadmin pub topic=jobs/invoice message=4711 job-key=order-4711",
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if !fromStdin && text == "" && req.GetMountpoint() != "" {
				return &kv.Error{Message: "give either message= or --stdin", Hint: "-m is the mountpoint here, and not the message as in mosquitto_pub"}
			}
			if fromStdin == (text != "") {
				return command.Usage("give either message= or --stdin")
			}
			if req.Payload = []byte(text); fromStdin {
				if req.Payload, err = io.ReadAll(io.LimitReader(f.IO.In, maxPayload+1)); err != nil {
					return fmt.Errorf("reading the payload: %w", err)
				}
			}
			if len(req.GetPayload()) > maxPayload {
				return command.Usage("the payload exceeds the limit of %d KiB; use an MQTT client for larger messages", maxPayload>>10)
			}
			resp, err := command.Ask(cmd.Context(), f, pb.NewMessageServiceClient, pb.MessageServiceClient.PublishMessage, req)
			if err != nil {
				return err
			}
			return printReceipt(f, resp)
		},
	}
	kv.Bind(cmd, kv.Arg{Key: "topic", Usage: "topic of the message", Value: &req.Topic, Required: true, Bare: true},
		kv.Arg{Key: "message", Usage: "payload of the message", Value: &text, Bare: true},
		kv.Arg{Key: "job-key", Usage: "key of the job; a declared group delivers only the first job with a key and topic", Value: &req.JobKey})
	fs := cmd.Flags()
	fs.Uint32VarP(&req.Qos, "qos", "q", 1, "QoS of the message: 0, 1 or 2")
	fs.BoolVarP(&req.Retain, "retain", "r", false, "make it the retained message of the topic")
	fs.StringVarP(&req.Mountpoint, "mountpoint", "m", "", "mountpoint of the topic")
	fs.BoolVar(&fromStdin, "stdin", false, "read the payload from standard input")
	command.MarkChanging(cmd)
	return cmd
}

func printReceipt(f *command.Factory, resp *pb.PublishMessageResponse) error {
	sentence := command.Tense(f.DryRun, "Published", "Would publish") + " 1 message of " + human.Count(resp.GetBytes(), "byte")
	why := explainDiscard(resp.GetDiscarded())
	if resp.GetKeyStatus() == "repeat" {
		why = "it repeats the job " + resp.GetJobId() + ", which has the same key"
	}
	switch {
	case why != "" && f.MustChange:
		return f.Unchanged(sentence, why)
	case why != "":
		sentence += ", but " + why
	case resp.GetKeyStatus() == "unchecked":
		sentence += " as job " + resp.GetJobId() + "; its key will be checked later"
	case resp.GetJobId() != "":
		sentence += " as job " + resp.GetJobId()
	}
	if resp.GetKeyStatus() == "ignored" {
		f.NoteWarnings([]string{`a group has ignored the key, and would deliver a repeat; declare it with "mqadmin group add", or finalize the upgrade`})
	}
	f.SetChanged(why == "")
	return f.Summary(sentence, command.Figure{Name: "bytes", Value: resp.GetBytes()}, command.Figure{Name: "dry_run", Value: f.DryRun},
		command.Figure{Name: "job_id", Value: output.OrNone(resp.GetJobId())}, command.Figure{Name: "discarded", Value: output.OrNone(resp.GetDiscarded())},
		command.Figure{Name: "key_status", Value: output.OrNone(resp.GetKeyStatus())})
}

func explainDiscard(reason string) string {
	switch reason {
	case "":
		return ""
	case "unmatched":
		return "no group or client subscribes to its topic"
	}
	return `its group has dropped it; "mqadmin losses" shows why`
}

// NewSub returns the command "sub".
func NewSub(f *command.Factory) *cobra.Command {
	req := &pb.WatchMessagesRequest{}
	var duration time.Duration
	cmd := &cobra.Command{
		Use:   "sub",
		Short: "Print the messages of a topic filter",
		Long: "Subscribes with a temporary session, and prints the topic and payload of each message, beginning\n" +
			"with the retained messages. The command requires the operator role. No MQTT login is needed, and ACL\n" +
			"rules do not apply. If the output is read too slowly, the command skips messages and warns you.\n\n" +
			"If you give both --count and --for, the command exits with code 8 when the time runs out before\n" +
			"--count messages have arrived.",
		Example: "  mqadmin sub topic=plant/#\n  mqadmin sub topic=plant/oven --count 1 --for 10s",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if duration != 0 {
				req.Duration = durationpb.New(duration)
			}
			return subscribe(cmd.Context(), f, req)
		},
	}
	kv.Bind(cmd, kv.Arg{Key: "topic", Usage: "topic filter", Value: &req.Topic, Required: true, Bare: true})
	fs := cmd.Flags()
	fs.Uint32Var(&req.Count, "count", 0, "stop after this many messages")
	fs.DurationVar(&duration, "for", 0, "stop after this duration (default: when interrupted)")
	fs.StringVarP(&req.Mountpoint, "mountpoint", "m", "", "mountpoint of the topics")
	return cmd
}

func subscribe(ctx context.Context, f *command.Factory, req *pb.WatchMessagesRequest) error {
	ctx, cancel := f.LongContext(ctx)
	defer cancel()
	conn, err := f.Conn(ctx)
	if err != nil {
		return err
	}
	if req.GetCount() == 0 && req.GetDuration() == nil {
		f.StreamResponses()
	}
	if req.GetCount() == 0 { // otherwise the exit code depends on the remaining messages
		ctx, cancel = f.UntilOutputCloses(ctx)
		defer cancel()
	}
	receive := followMessages(ctx, f, pb.NewMessageServiceClient(conn), req)
	t, received := f.Table("topic", "payload", "retained"), uint32(0)
	var skipped uint64
	for err == nil {
		var resp *pb.WatchMessagesResponse
		if resp, err = receive(); err == nil && len(resp.GetMessages()) == 0 && resp.GetSkipped() == 0 && f.OutputFormat() == output.Human {
			f.Note("subscribed to %s", req.GetTopic())
		}
		if skipped == 0 && resp.GetSkipped() > 0 {
			f.Note("warning: messages are being skipped, because they arrive faster than they are read")
		}
		skipped = max(skipped, resp.GetSkipped())
		for _, m := range resp.GetMessages() {
			received++
			if err := printMessage(f, t, m); err != nil {
				return err
			}
		}
	}
	if skipped > 0 {
		f.Note("warning: at least %s skipped", human.CountAs(skipped, "message was", "messages were"))
	}
	if !errors.Is(err, io.EOF) && !errors.Is(ctx.Err(), context.Canceled) { // Ctrl-C is the normal end
		return err
	}
	if f.OutputFormat() != output.Human {
		if err := t.Close(); err != nil {
			return err
		}
	}
	if received < req.GetCount() {
		return command.CheckFailed(fmt.Sprintf("received only %d of %d messages", received, req.GetCount()))
	}
	return nil
}

// followMessages returns the Recv function of a stream that continues with the rest of its count and duration if the node fails.
func followMessages(ctx context.Context, f *command.Factory, client pb.MessageServiceClient, req *pb.WatchMessagesRequest,
) func() (*pb.WatchMessagesResponse, error) {
	var began time.Time
	var received uint32
	receive := command.Follow(ctx, f, func(ctx context.Context) (grpc.ServerStreamingClient[pb.WatchMessagesResponse], error) {
		rest := proto.CloneOf(req)
		if req.GetCount() > 0 {
			if received >= req.GetCount() {
				return nil, io.EOF
			}
			rest.Count -= received
		}
		if req.GetDuration() != nil && !began.IsZero() {
			left := req.GetDuration().AsDuration() - time.Since(began)
			if left <= 0 {
				return nil, io.EOF
			}
			rest.Duration = durationpb.New(left)
		}
		return client.WatchMessages(ctx, rest)
	})
	return func() (*pb.WatchMessagesResponse, error) {
		resp, err := receive()
		if began.IsZero() {
			began = time.Now()
		}
		received += uint32(len(resp.GetMessages()))
		return resp, err
	}
}

func printMessage(f *command.Factory, t *output.Table, m *pb.ReceivedMessage) error {
	if f.OutputFormat() == output.Human {
		_, err := fmt.Fprintln(f.IO.Out, output.Escape(m.GetTopic()), output.Escape(string(m.GetPayload())))
		return err
	}
	if err := t.Row(m.GetTopic(), m.GetPayload(), m.GetRetained()); err != nil {
		return err
	}
	return t.Flush()
}
