package groupcmd

import (
	"context"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// NewDelayed returns the command "delayed".
func NewDelayed(f *command.Factory) *cobra.Command {
	return command.NewGroup("delayed", "List and cancel the messages that wait for their time",
		"With delayed_publish = on, a message for $delayed/N/TOPIC is published to TOPIC after N seconds,\n"+
			"or at the Unix time N.",
		"  mqadmin delayed show",
		newShowDelayed(f), newDeleteDelayed(f))
}

// delayedSelector selects delayed messages.
type delayedSelector struct{ topic, id, mountpoint string }

func (s *delayedSelector) listArgs() []kv.Arg {
	return []kv.Arg{
		{Key: "topic", Usage: "filter for the topic, without the prefix and the delay (default: all)", Value: &s.topic},
		{Key: "id", Usage: "id of one message", Value: &s.id},
		{Key: "mountpoint", Usage: "mountpoint (default: all, or with topic= the default one)", Value: &s.mountpoint},
	}
}

// nilIfEmpty leaves an argument out of a request.
func nilIfEmpty(value string) *string {
	if value == "" {
		return nil
	}
	return &value
}

func newShowDelayed(f *command.Factory) *cobra.Command {
	var s delayedSelector
	var p paging
	cmd := &cobra.Command{
		Use:   "show",
		Short: "List waiting messages, the earliest first",
		Long: "Lists the delayed messages of all nodes. A message in the state blocked is due, but a destination is\n" +
			"full, or its subscribers have yet to reconnect after a node has stopped. A message is held while its\n" +
			"node asks whether another has published it.\n\n" +
			"A list has at most the first 1,024 bytes of each payload. With id=, it has the whole payload.",
		Example: "  mqadmin delayed show\n  mqadmin delayed show topic=lamps/# --wide",
		RunE:    func(cmd *cobra.Command, _ []string) error { return showDelayed(cmd, f, s, p) },
	}
	p.addFlags(cmd)
	bindArgs(cmd, s.listArgs()...)
	command.MarkReading(cmd)
	command.MarkMinor(cmd, "state", "payload", "due_at")
	command.MarkWide(cmd, "mountpoint", "qos", "retain", "publisher", "node", "accepted_at", "expires_at", "payload_size")
	return cmd
}

func showDelayed(cmd *cobra.Command, f *command.Factory, s delayedSelector, p paging) error {
	return listing[*pb.ShowDelayedResponse, *pb.DelayedMessage]{
		field: "messages", none: "no delayed messages were found", rowsOf: (*pb.ShowDelayedResponse).GetMessages,
		columns: []string{
			"id", "due_at", "state", "topic", "mountpoint", "qos", "retain", "publisher", "node", "accepted_at", "expires_at", "payload_size", "payload",
		},
		fetch: func(limit uint32, token string) (*pb.ShowDelayedResponse, error) {
			return command.Ask(cmd.Context(), f, pb.NewDelayedServiceClient, pb.DelayedServiceClient.ShowDelayed, &pb.ShowDelayedRequest{
				Topic: nilIfEmpty(s.topic), Id: nilIfEmpty(s.id), Mountpoint: s.mountpoint, Limit: limit, PageToken: token,
			})
		},
		cellsOf: func(m *pb.DelayedMessage) []any {
			payload := m.GetPayload()
			if f.OutputFormat() == output.Human && s.id == "" {
				payload = output.ShortenPayload(payload)
			}
			return []any{
				m.GetId(), output.Time(m.GetDueAt()), m.GetState(), m.GetTopic(), m.GetMountpoint(), m.GetQos(), m.GetRetain(), m.GetPublisher(), m.GetNode(),
				output.Time(m.GetAcceptedAt()), output.Time(m.GetExpiresAt()), m.GetPayloadSize(), payload,
			}
		},
	}.printPages(cmd, f, p)
}

func newDeleteDelayed(f *command.Factory) *cobra.Command {
	var s delayedSelector
	cmd := &cobra.Command{
		Use:   "delete",
		Short: "Cancel waiting messages, so that they are never published",
		Long: "Deletes the delayed messages that meet all given conditions, or all of them. They are counted as\n" +
			"losses with the reason purged. A message that has already been published is not affected.",
		Example: "  mqadmin delayed delete topic=lamps/hall/#\n  mqadmin delayed delete id=0665d1a8b2c3d4-9f3b6c1e0a7d5248",
		RunE: func(cmd *cobra.Command, _ []string) error {
			change := jobChange{
				question: "Delete the selected delayed messages?", unchanged: "Nothing was deleted", reason: "no delayed message matches",
				call: func(ctx context.Context, _ pb.GroupServiceClient, isDryRun bool) (effectResponse, error) {
					return deleteDelayed(ctx, f, s, isDryRun)
				},
			}
			if s == (delayedSelector{}) {
				change.question = "Delete all delayed messages?"
			}
			return change.run(cmd.Context(), f)
		},
	}
	bindArgs(cmd, s.listArgs()...)
	command.MarkDestructive(cmd)
	return cmd
}

func deleteDelayed(ctx context.Context, f *command.Factory, s delayedSelector, isDryRun bool) (effectResponse, error) {
	conn, err := f.Conn(ctx)
	if err != nil {
		return nil, err
	}
	return pb.NewDelayedServiceClient(conn).DeleteDelayed(ctx, &pb.DeleteDelayedRequest{
		Topic: nilIfEmpty(s.topic), Id: nilIfEmpty(s.id), Mountpoint: s.mountpoint, DryRun: isDryRun,
	})
}
