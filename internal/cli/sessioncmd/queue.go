package sessioncmd

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/list"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// NewQueue returns the command "queue".
func NewQueue(f *command.Factory) *cobra.Command {
	return command.NewGroup("queue", "List and delete the queued messages of a client",
		"Each session has one queue, which is stored on the node that owns the session. You can run these\n"+
			"commands on any node.",
		"  mqadmin queue show client-id=sensor-17",
		newQueueShow(f), newQueuePurge(f), newQueueDelete(f))
}

// buildQueueRequest takes the client id and the mountpoint out of the filters, because they select the session whose node is asked.
func buildQueueRequest(o *list.Options) (*pb.ShowQueueRequest, error) {
	req := &pb.ShowQueueRequest{Fields: o.Fields, OrderBy: o.OrderBy}
	for _, f := range o.Filters {
		var name *string
		switch f.GetField() {
		case "client_id":
			name = &req.ClientId
		case "mountpoint":
			name = &req.Mountpoint
		default:
			req.Filters = append(req.Filters, f)
			continue
		}
		if f.GetOperator() != pb.Filter_OPERATOR_EQUAL || *name != "" {
			return nil, command.Usage("%s must have exactly one value, because a queue belongs to one client; use client-id=<id>", f.GetField())
		}
		*name = f.GetValue()
	}
	if req.GetClientId() == "" {
		return nil, command.Usage("client-id is missing; use client-id=<id>")
	}
	return req, nil
}

func newQueueShow(f *command.Factory) *cobra.Command {
	o := &list.Options{ShownPayload: output.ShownPayload}
	o.Complete = map[string]func(context.Context, string) []string{"client_id": ClientIDs(f)}
	defaults := []string{"state", "qos", "topic", "payload"}
	cmd := &cobra.Command{
		Use:   "show",
		Short: "List the queued messages of a client, or all queues",
		Long: list.Grammar + "\nThe default columns are state, qos, topic and payload. Messages are listed in delivery order. A message\n" +
			"that is in flight has been sent, but the client has not acknowledged it yet.\n\n" +
			"Without arguments, the command lists the queues that have messages, the longest first. For the jobs of\n" +
			"shared groups, use \"group show\".\n\n" + list.Times,
		Example: "  mqadmin queue show client-id=sensor-17\n" +
			"  mqadmin queue show client-id=sensor-17 topic=~^alarms/ --topic --payload_size --limit=1000\n  mqadmin queue show",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.Check(); err != nil {
				return err
			}
			if o.Filters == nil && o.OrderBy == nil && slices.Equal(o.Fields, defaults) {
				return showQueues(cmd.Context(), f, o)
			}
			req, err := buildQueueRequest(o)
			if err != nil {
				return err
			}
			err = showQueue(cmd.Context(), f, o, req)
			if status.Code(err) == codes.NotFound && f.OutputFormat() == output.Human {
				noteGroup(cmd.Context(), f, req.GetClientId())
			}
			return err
		},
	}
	o.Bind(cmd, list.Columns[*pb.QueueRow](), defaults)
	command.MarkReading(cmd)
	command.MarkHTTP(cmd)
	return cmd
}

// noteGroup helps a user who has named a work queue instead of a client.
func noteGroup(ctx context.Context, f *command.Factory, name string) {
	req := &pb.ShowGroupsRequest{Name: name, Limit: 1}
	resp, err := command.Ask(command.Unrecorded(ctx), f, pb.NewGroupServiceClient, pb.GroupServiceClient.ShowGroups, req)
	if err == nil && len(resp.GetGroups()) > 0 {
		f.Note("a group has this name; to see its jobs, run: %s group inspect name=%s", f.Name, human.ShellQuote(name))
	}
}

// showQueues lists the sessions that have messages.
func showQueues(ctx context.Context, f *command.Factory, o *list.Options) error {
	o.Fields = []string{"client_id", "mountpoint", "node", "is_online", "queue_size"}
	o.OrderBy = []*pb.Order{{Field: "queue_size", Descending: true}}
	err := Show(ctx, f, o, []*pb.Filter{{Field: "queue_size", Operator: pb.Filter_OPERATOR_GREATER, Value: "0"}})
	if err == nil && f.IsForTerminal() {
		f.Note("for the jobs of shared groups, run: %s group show", f.Name)
	}
	return err
}

func showQueue(ctx context.Context, f *command.Factory, o *list.Options, req *pb.ShowQueueRequest) error {
	return list.Show(ctx, f, o, func(ctx context.Context, conn grpc.ClientConnInterface, p list.Page) (list.Stream[*pb.QueueRow], error) {
		req.Limit, req.PageToken = p.Limit, p.Token
		return list.Receive(pb.NewQueueServiceClient(conn).ShowQueue(ctx, req))
	})
}

func newQueuePurge(f *command.Factory) *cobra.Command {
	req := &pb.PurgeQueueRequest{}
	cmd := &cobra.Command{
		Use:   "purge",
		Short: "Delete the queued messages of a client",
		Long: "Deletes the messages that are waiting to be sent to a client. The session and its subscriptions are\n" +
			"kept. Messages that are in flight, and messages that arrive during the purge, are also kept. To\n" +
			"delete the whole session, use \"session disconnect client-id=<id> --cleanup\".",
		Example: "  mqadmin queue purge client-id=sensor-17",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return purgeQueue(cmd.Context(), f, req)
		},
	}
	kv.Bind(cmd, kv.Arg{Key: "client-id", Usage: "MQTT client id", Value: &req.ClientId, Required: true, Search: ClientIDs(f)})
	cmd.Flags().StringVarP(&req.Mountpoint, "mountpoint", "m", "", "mountpoint of the client")
	command.MarkDestructive(cmd)
	command.MarkHTTP(cmd, "client-id", "mountpoint")
	return cmd
}

func purgeQueue(ctx context.Context, f *command.Factory, req *pb.PurgeQueueRequest) error {
	if err := f.Confirm(fmt.Sprintf("The queued messages of %q will be deleted. Continue?", req.GetClientId())); err != nil {
		return err
	}
	ctx, cancel := f.LongContext(ctx)
	defer cancel()
	conn, err := f.Conn(ctx)
	if err != nil {
		return err
	}
	resp, err := pb.NewQueueServiceClient(conn).PurgeQueue(ctx, req)
	if err != nil {
		return err
	}
	return f.Changed("Done", command.Counts{"messages_deleted": resp.GetDeleted()})
}

func newQueueDelete(f *command.Factory) *cobra.Command {
	req := &pb.DeleteQueuedMessageRequest{}
	var position string
	cmd := &cobra.Command{
		Use:   "delete",
		Short: "Give up one message, even if it is in flight",
		Long: "Removes one message from a queue, for example one that crashes the client each time. The session is\n" +
			"kept. A job of a shared group becomes a dead letter, and any other message is counted in \"losses\n" +
			"show\". To find the message, use \"queue show client-id=<id> --position --state --payload\".",
		Example: "  mqadmin queue delete client-id=sensor-17 position=42",
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if req.Position, err = strconv.ParseUint(position, 10, 64); err != nil {
				return command.Usage(`position must be a number from "queue show --position"`)
			}
			if err := f.Confirm(fmt.Sprintf("One message will be removed from the queue of %q. Continue?", req.GetClientId())); err != nil {
				return err
			}
			resp, err := command.Ask(cmd.Context(), f, pb.NewQueueServiceClient, pb.QueueServiceClient.DeleteQueuedMessage, req)
			if effect := resp.GetEffect(); err == nil && effect != nil && !effect.GetChanged() {
				return f.Unchanged("Done", fmt.Sprintf("the queue has no message at position %d; in JSON, read it from position_str", req.GetPosition()))
			}
			return f.PrintEffect("Done", resp.GetEffect(), err)
		},
	}
	kv.Bind(cmd,
		kv.Arg{Key: "client-id", Usage: "MQTT client id", Value: &req.ClientId, Required: true, Bare: true, Search: ClientIDs(f)},
		kv.Arg{Key: "position", Usage: "position of the message in the queue", Value: &position, Required: true},
		kv.Arg{Key: "mountpoint", Usage: "mountpoint of the client", Value: &req.Mountpoint})
	command.MarkDestructive(cmd)
	command.MarkHTTP(cmd, "client-id", "mountpoint", "position")
	return cmd
}
