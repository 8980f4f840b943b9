package sessioncmd

import (
	"context"
	"fmt"
	"regexp"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

type disconnectOptions struct {
	clientID   string
	mountpoint string
	cleanup    bool
}

func newDisconnect(f *command.Factory, runF func(context.Context, disconnectOptions) error) *cobra.Command {
	var o disconnectOptions
	var bulk bulkOptions
	cmd := &cobra.Command{
		Use:   "disconnect",
		Short: "Disconnect clients by id or by filter",
		Long: "Disconnects a client on whichever node it is connected to, and publishes the client's will message.\n" +
			"MQTT 5 clients get the reason code 0x98 (administrative action). An unknown client id is not an\n" +
			"error.\n\n" +
			"Subscriptions and queued messages are kept for the client's next connection. Use -c to delete the\n" +
			"subscriptions and queued messages on all nodes. The flag -c also works for a client that is offline.\n\n" + selectionHelp,
		Example: "  mqadmin session disconnect client-id=sensor-17\n" +
			"  mqadmin session disconnect client-id=sensor-17 -c\n" +
			"  mqadmin session disconnect user=ann\n" +
			"  mqadmin session disconnect peer_host=10.1.0.0/16 --dry-run",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if runF != nil {
				return runF(cmd.Context(), o)
			}
			switch {
			case bulk.Name != "" && f.Node == "": // with --node, only the selection can keep to that node
				o.clientID, bulk.Name = bulk.Name, ""
			case o.clientID != "" && bulk.Filters == nil:
				f.WarnIfNodeIsNoLimit()
			}
			if bulk.Name != "" || bulk.Filters != nil || bulk.fromStdin || f.DryRun {
				return bulk.run(cmd, f, o.request(), o.mountpoint)
			}
			return disconnect(cmd.Context(), f, o)
		},
	}
	kv.Bind(cmd, kv.Arg{Key: "client-id", Usage: "MQTT client id", Value: &o.clientID, Search: ClientIDs(f)})
	cmd.Flags().StringVarP(&o.mountpoint, "mountpoint", "m", "", "mountpoint of the client")
	cmd.Flags().BoolVarP(&o.cleanup, "cleanup", "c", false, "also delete the session, with its subscriptions and queued messages")
	o.bindSelection(cmd, &bulk)
	cmd.AddCommand(newClients(f), newBatch(f))
	command.MarkHTTP(cmd, "cleanup", "client-id", "mountpoint", "rate")
	return cmd
}

// Disconnect ends the session of a client, or with cleanup deletes it.
func Disconnect(ctx context.Context, f *command.Factory, clientID, mountpoint string, cleanup bool) error {
	return disconnect(ctx, f, disconnectOptions{clientID: clientID, mountpoint: mountpoint, cleanup: cleanup})
}

func disconnect(ctx context.Context, f *command.Factory, o disconnectOptions) error {
	if o.cleanup {
		if err := f.Confirm(fmt.Sprintf("The subscriptions and queued messages of %q will be deleted. Continue?", o.clientID)); err != nil {
			return err
		}
	}
	resp, err := command.Ask(ctx, f, pb.NewSessionServiceClient, pb.SessionServiceClient.DisconnectSession, &pb.DisconnectSessionRequest{
		ClientId: o.clientID, Mountpoint: o.mountpoint, Cleanup: o.cleanup,
	})
	if err != nil {
		return err
	}
	changes := command.Counts{}
	if resp.GetDisconnected() {
		changes["connections_closed"] = 1
	}
	if resp.GetCleaned() {
		changes["sessions_deleted"] = 1
	}
	if len(changes) == 0 {
		return f.Unchanged("Done", fmt.Sprintf("there was nothing to do for client id %q", o.clientID))
	}
	changes["jobs_deleted"] = resp.GetDeletedJobs()
	warnOfDeletedJobs(f, resp.GetDeletedJobs())
	return f.Changed("Done", changes)
}

// ClientIDs returns the completion of client ids by their beginning.
func ClientIDs(f *command.Factory) func(context.Context, string) []string {
	return func(ctx context.Context, typed string) []string {
		ctx, cancel := f.CompletionContext(ctx)
		defer cancel()
		conn, err := f.Conn(ctx)
		if err != nil {
			return nil
		}
		req := &pb.ShowSessionsRequest{Fields: []string{"client_id"}}
		if typed != "" {
			req.Filters = []*pb.Filter{{Field: "client_id", Operator: pb.Filter_OPERATOR_MATCH, Value: "^" + regexp.QuoteMeta(typed)}}
		}
		stream, err := pb.NewSessionServiceClient(conn).ShowSessions(ctx, req)
		if err != nil {
			return nil
		}
		var ids []string
		for {
			resp, err := stream.Recv()
			for _, r := range resp.GetRows() {
				ids = append(ids, r.GetClientId())
			}
			if err != nil || resp.GetSummary() != nil {
				return ids
			}
		}
	}
}

func newHandOver(f *command.Factory) *cobra.Command {
	req := &pb.HandOverSessionRequest{}
	cmd := &cobra.Command{
		Use:   "hand-over",
		Short: "Give a session and its messages to another user",
		Long: "Reserves a durable session for another user, and disconnects its client, which publishes its will.\n" +
			"Use this command when a device gets a new user name, and is refused because its session belongs to\n" +
			"the old one. When the new user connects, it gets the subscriptions and the messages that its\n" +
			"permissions allow. The command cannot check that the user exists, so repeat it after a typo.",
		Example: "  mqadmin session hand-over client-id=sensor-17 user=bob",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return command.Do(cmd.Context(), f, "Done", pb.NewSessionServiceClient, pb.SessionServiceClient.HandOverSession, req)
		},
	}
	kv.Bind(cmd,
		kv.Arg{Key: "client-id", Usage: "MQTT client id", Value: &req.ClientId, Required: true, Bare: true, Search: ClientIDs(f)},
		kv.Arg{Key: "user", Usage: "name of the user who gets the session", Value: &req.User, Required: true})
	cmd.Flags().StringVarP(&req.Mountpoint, "mountpoint", "m", "", "mountpoint of the client")
	command.MarkDestructive(cmd)
	command.MarkHTTP(cmd, "client-id", "mountpoint", "user")
	return cmd
}
