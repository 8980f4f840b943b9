package messagecmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/list"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// NewRetain returns the command "retain".
func NewRetain(f *command.Factory) *cobra.Command {
	return command.NewGroup("retain", "Show and delete retained messages",
		"For each topic, the broker keeps the last message that was published with the retain flag. Every\n"+
			"node stores all retained messages.",
		"  mqadmin retain show",
		newRetainShow(f), newRetainDelete(f), newDeleteExpired(f))
}

type retainShowOptions struct {
	list.Options
	rowTimeout int // milliseconds; there is nothing to wait for
}

// request separates --topic=FILTER, which is a topic filter as in vmq-admin,
// from the filters on fields, and restricts to the default mountpoint unless
// another one is asked for.
func (o *retainShowOptions) request() (*pb.ShowRetainedRequest, error) {
	req := &pb.ShowRetainedRequest{Fields: o.Fields, OrderBy: o.OrderBy}
	mountpoint := false
	for _, f := range o.Filters {
		if f.GetField() == "topic" && f.GetOperator() == pb.Filter_OPERATOR_EQUAL {
			if req.GetTopicFilter() != "" {
				return nil, command.Usage("--topic=FILTER is given twice")
			}
			req.TopicFilter = f.GetValue()
			continue
		}
		mountpoint = mountpoint || f.GetField() == "mountpoint"
		req.Filters = append(req.Filters, f)
	}
	if !mountpoint {
		req.Filters = append(req.Filters, &pb.Filter{Field: "mountpoint", Operator: pb.Filter_OPERATOR_EQUAL})
	}
	return req, nil
}

// shownPayload is longer than in other tables, because scripts for vmq-admin read small payloads from this one.
const shownPayload = 1024

func newRetainShow(f *command.Factory) *cobra.Command {
	o := &retainShowOptions{}
	cmd := &cobra.Command{
		Use:   "show",
		Short: "List retained messages",
		Long: list.Grammar + "\n" +
			"The argument topic= takes a topic filter, which can have wildcards. The default columns are payload\n" +
			"and topic. The command lists the messages of the default mountpoint, unless you select another one.\n" +
			"To list the messages of all mountpoints, add the argument 'mountpoint=~.*'. Rows are sorted by\n" +
			"mountpoint and topic. Expired messages are not shown.\n\n" + list.Times,
		Example: "  mqadmin retain show\n" +
			"  mqadmin retain show topic=sensors/#\n" +
			"  mqadmin retain show --topic=sensors/# --topic --payload --limit=1000\n" +
			"  mqadmin retain show --topic --payload_size --order-by=-payload_size\n" +
			"  mqadmin retain show --topic --mountpoint '--mountpoint=~.*'",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.rowTimeout <= 0 {
				return command.Usage("--rowtimeout must be a positive number of milliseconds")
			}
			if err := o.Check(); err != nil {
				return err
			}
			req, err := o.request()
			if err != nil {
				return err
			}
			return showRetained(cmd.Context(), f, o, req)
		},
	}
	o.Complete = map[string]func(context.Context, string) []string{"topic": completeRetainedTopics(f)}
	o.ShownPayload = shownPayload
	o.Bind(cmd, list.Columns[*pb.RetainedRow](), []string{"payload", "topic"})
	cmd.Flags().IntVar(&o.rowTimeout, "rowtimeout", 100, "ignored; accepted for compatibility with vmq-admin")
	command.MarkReading(cmd)
	command.MarkHTTP(cmd, "rowtimeout")
	return cmd
}

func showRetained(ctx context.Context, f *command.Factory, o *retainShowOptions, req *pb.ShowRetainedRequest) error {
	return list.Show(ctx, f, &o.Options, func(ctx context.Context, conn grpc.ClientConnInterface, p list.Page) (list.Stream[*pb.RetainedRow], error) {
		req.Limit, req.PageToken = p.Limit, p.Token
		return list.Receive(pb.NewRetainServiceClient(conn).ShowRetained(ctx, req))
	})
}

type retainDeleteOptions struct{ topic, mountpoint string }

func newRetainDelete(f *command.Factory) *cobra.Command {
	var o retainDeleteOptions
	cmd := &cobra.Command{
		Use:   "delete",
		Short: "Delete retained messages by topic or topic filter",
		Long: "Deletes the retained message of a topic, so that new subscribers no longer receive it. Current\n" +
			"subscribers are not notified. It is not an error if the topic has no retained message.\n\n" +
			"A topic filter with wildcards deletes all matching messages. If you use wildcards from a script, you\n" +
			"must confirm the deletion with --yes.",
		Example: "  mqadmin retain delete --topic=sensors/17\n" +
			"  mqadmin retain delete -t sensors/# --dry-run\n" +
			"  mqadmin retain delete -t sensors/# --yes",
		Args: kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.topic == "" {
				return command.Usage("--topic is missing; use --topic=<topic>")
			}
			return deleteRetained(cmd.Context(), f, o)
		},
	}
	fs := cmd.Flags()
	fs.StringVarP(&o.topic, "topic", "t", "", "topic, or topic filter with wildcards")
	fs.StringVarP(&o.mountpoint, "mountpoint", "m", "", "mountpoint of the topic")
	kv.BindName(cmd, "topic")
	kv.CompleteFlag(cmd, "mountpoint", cobra.NoFileCompletions)
	kv.CompleteFlag(cmd, "topic", func(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		return kv.Candidates(completeRetainedTopics(f)(cmd.Context(), typed)), cobra.ShellCompDirectiveNoFileComp
	})
	command.MarkDestructive(cmd)
	command.MarkHTTP(cmd, "mountpoint", "topic")
	return cmd
}

func deleteRetained(ctx context.Context, f *command.Factory, o retainDeleteOptions) error {
	wild := strings.ContainsAny(o.topic, "+#")
	if !f.DryRun {
		if wild && !f.Yes && (!f.IO.InTTY || !f.IO.OutTTY) {
			return command.Usage("the filter %q may match many topics, so --yes is required when there is no terminal for a prompt", o.topic)
		}
		if err := f.Confirm(fmt.Sprintf("The retained messages that match %q will be deleted. Continue?", o.topic)); err != nil {
			return err
		}
	}
	timeout := f.Context
	if wild {
		timeout = f.LongContext
	}
	ctx, cancel := timeout(ctx)
	defer cancel()
	conn, err := f.Conn(ctx)
	if err != nil {
		return err
	}
	resp, err := pb.NewRetainServiceClient(conn).DeleteRetained(ctx, &pb.DeleteRetainedRequest{Topic: o.topic, Mountpoint: o.mountpoint})
	if err != nil {
		return err
	}
	if resp.GetDeleted() == 0 {
		return f.Unchanged("Done", "there was no retained message")
	}
	return f.Changed("Done", command.Counts{"retained_messages_deleted": resp.GetDeleted()})
}

func newDeleteExpired(f *command.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete-expired",
		Short: "Delete expired retained messages",
		Long: "Deletes the expired retained messages of all mountpoints to free their memory. The broker never\n" +
			"delivers an expired message, whether or not you run this command.",
		Example: "  mqadmin retain delete-expired",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := f.Confirm("All expired retained messages will be deleted. Continue?"); err != nil {
				return err
			}
			ctx, cancel := f.LongContext(cmd.Context())
			defer cancel()
			conn, err := f.Conn(ctx)
			if err != nil {
				return err
			}
			resp, err := pb.NewRetainServiceClient(conn).DeleteExpiredRetained(ctx, &pb.DeleteExpiredRetainedRequest{})
			if err != nil {
				return err
			}
			f.NoteChanges(command.Counts{"retained_messages_deleted": resp.GetExpired()})
			t := f.Table("expired")
			if err := t.Row(resp.GetExpired()); err != nil {
				return err
			}
			return t.Close()
		},
	}
	command.MarkDestructive(cmd)
	command.MarkHTTP(cmd)
	return cmd
}

// completeRetainedTopics completes topics that have a retained message.
func completeRetainedTopics(f *command.Factory) func(context.Context, string) []string {
	return func(ctx context.Context, typed string) []string {
		ctx, cancel := f.CompletionContext(ctx)
		defer cancel()
		conn, err := f.Conn(ctx)
		if err != nil {
			return nil
		}
		req := &pb.ShowRetainedRequest{Fields: []string{"topic"}}
		if typed != "" { // all topics with this beginning are in between
			req.Filters = []*pb.Filter{
				{Field: "topic", Operator: pb.Filter_OPERATOR_GREATER_OR_EQUAL, Value: typed},
				{Field: "topic", Operator: pb.Filter_OPERATOR_LESS, Value: typed + "\U0010FFFF"},
			}
		}
		stream, err := pb.NewRetainServiceClient(conn).ShowRetained(ctx, req)
		if err != nil {
			return nil
		}
		var topics []string
		for {
			resp, err := stream.Recv()
			for _, r := range resp.GetRows() {
				if output.Escape(r.GetTopic()) == r.GetTopic() { // others cannot be typed
					topics = append(topics, r.GetTopic())
				}
			}
			if err != nil || resp.GetSummary() != nil {
				return topics
			}
		}
	}
}
