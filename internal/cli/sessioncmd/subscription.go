package sessioncmd

import (
	"context"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

func newUnsubscribe(f *command.Factory) *cobra.Command {
	req := &pb.UnsubscribeSessionRequest{}
	cmd := &cobra.Command{
		Use:   "unsubscribe",
		Short: "Remove a subscription of a client",
		Long: "Removes a subscription of an online or offline client. The client is not notified and can subscribe\n" +
			"again. With -p, plugins are notified as if the client had unsubscribed.",
		Example: "  mqadmin session unsubscribe client-id=sensor-17 topic=commands/#",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return Unsubscribe(cmd.Context(), f, req)
		},
	}
	kv.Bind(cmd,
		kv.Arg{Key: "client-id", Usage: "MQTT client id", Value: &req.ClientId, Required: true, Search: ClientIDs(f)},
		kv.Arg{Key: "topic", Usage: "topic filter, exactly as the client subscribed to it", Value: &req.Topic, Required: true})
	cmd.Flags().StringVarP(&req.Mountpoint, "mountpoint", "m", "", "mountpoint of the client")
	cmd.Flags().BoolVarP(&req.Plugin, "plugin", "p", false, "notify plugins through the on_topic_unsubscribed hook")
	command.MarkDestructive(cmd)
	command.MarkHTTP(cmd, "client-id", "mountpoint", "plugin", "topic")
	return cmd
}

// Unsubscribe removes one subscription.
func Unsubscribe(ctx context.Context, f *command.Factory, req *pb.UnsubscribeSessionRequest) error {
	return command.Do(ctx, f, "Done", pb.NewSessionServiceClient, pb.SessionServiceClient.UnsubscribeSession, req)
}

// Subscribe adds one subscription.
func Subscribe(ctx context.Context, f *command.Factory, clientID, mountpoint, topic, qos string) error {
	n, err := strconv.ParseUint(qos, 10, 8)
	if err != nil || n > 2 {
		return command.Usage("invalid qos %q: valid values are {0|1|2}", qos)
	}
	return command.Do(ctx, f, "Done", pb.NewSessionServiceClient, pb.SessionServiceClient.SubscribeSession, &pb.SubscribeSessionRequest{
		ClientId: clientID, Mountpoint: mountpoint, Topic: topic, Qos: uint32(n),
	})
}

func newReauthorize(f *command.Factory) *cobra.Command {
	req := &pb.ReauthorizeSessionRequest{}
	cmd := &cobra.Command{
		Use:   "reauthorize",
		Short: "Check a client's subscriptions against the current permissions",
		Long: "Checks again whether each subscription of a client is allowed. To check a subscription, the broker\n" +
			"calls the auth_on_subscribe hook with the user name that you give. If the plugins deny a\n" +
			"subscription, the broker removes it. If the plugins modify a subscription, the broker replaces it\n" +
			"with the modified version. Run this command after you change ACL rules, because changed rules\n" +
			"otherwise apply only to new subscriptions.",
		Example: "  mqadmin session reauthorize username=ann client-id=sensor-17",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return reauthorize(cmd.Context(), f, req)
		},
	}
	kv.Bind(cmd,
		kv.Arg{Key: "username", Usage: "user name to check the permissions for", Value: &req.Username, Required: true},
		kv.Arg{Key: "client-id", Usage: "MQTT client id", Value: &req.ClientId, Required: true, Bare: true, Search: ClientIDs(f)})
	cmd.Flags().StringVarP(&req.Mountpoint, "mountpoint", "m", "", "mountpoint of the client")
	command.MarkDestructive(cmd)
	command.MarkHTTP(cmd, "client-id", "mountpoint", "username")
	return cmd
}

func reauthorize(ctx context.Context, f *command.Factory, req *pb.ReauthorizeSessionRequest) error {
	resp, err := command.Ask(ctx, f, pb.NewSessionServiceClient, pb.SessionServiceClient.ReauthorizeSession, req)
	if err != nil {
		return err
	}
	for what, filters := range map[string][]string{"removed": resp.GetRemoved(), "replaced": resp.GetReplaced()} {
		if len(filters) > 0 {
			f.Note("%s: %s", command.Tense(f.DryRun, what, "would be "+what), strings.Join(filters, ", "))
		}
	}
	if len(resp.GetRemoved())+len(resp.GetReplaced()) == 0 {
		return f.Unchanged("Unchanged", "")
	}
	warnOfDeletedJobs(f, resp.GetDeletedJobs())
	return f.Changed("Done", command.Counts{
		"subscriptions_removed": uint64(len(resp.GetRemoved())), "subscriptions_replaced": uint64(len(resp.GetReplaced())), "jobs_deleted": resp.GetDeletedJobs(),
	})
}
