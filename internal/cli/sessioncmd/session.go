// Package sessioncmd implements the commands that list, inspect, change and disconnect MQTT sessions, and those for their queues.
package sessioncmd

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/list"
)

// New returns the command "session".
func New(f *command.Factory) *cobra.Command {
	return command.NewGroup("session", "List, inspect and disconnect MQTT sessions",
		"These commands cover the online and offline sessions of all nodes.",
		"  mqadmin session show",
		newShow(f, nil), newInspect(f), newDisconnect(f, nil), newDelete(f), newUnsubscribe(f), newReauthorize(f), newHandOver(f))
}

// defaultColumns are shown when no column is asked for.
func defaultColumns() []string {
	return []string{"client_id", "is_online", "mountpoint", "peer_host", "peer_port", "user"}
}

type showOptions struct {
	list.Options
	rowTimeout int // milliseconds
}

func newShow(f *command.Factory, runF func(context.Context, *showOptions) error) *cobra.Command {
	o := &showOptions{}
	cmd := &cobra.Command{
		Use:   "show",
		Short: "List sessions",
		Long: list.Grammar + "\nThe default columns are " + strings.Join(defaultColumns(), ", ") + ".\n" +
			"Rows are sorted by mountpoint, client id and node. There is one row per session. If you select a\n" +
			"subscription field, such as --topic, the output has one row per subscription instead of one per\n" +
			"session. If you select a message field as a column, the output has one row per queued message. For\n" +
			"an offline session, the row shows the user name of the last connection, but no address. When you\n" +
			"filter rows by peer_host, you can also give a subnet, such as 10.1.0.0/16.\n\n" + list.Times,
		Example: "  mqadmin session show\n" +
			"  mqadmin session show client-id=sensor-17\n" +
			"  mqadmin session show --client_id --is_online --offline_messages --is_online=false\n" +
			"  mqadmin session show --client_id --topic --client_id=~^sensor- --limit=1000\n" +
			"  mqadmin session show --client_id --offline_messages --offline_messages '>1000' --order-by=-offline_messages",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.rowTimeout <= 0 {
				return command.Usage("--rowtimeout must be a positive number of milliseconds")
			}
			if err := o.Check(); err != nil {
				return err
			}
			if runF != nil {
				return runF(cmd.Context(), o)
			}
			return show(cmd.Context(), f, o)
		},
	}
	o.Complete = map[string]func(context.Context, string) []string{"client_id": ClientIDs(f)}
	o.Bind(cmd, list.Columns[*pb.SessionRow](), defaultColumns())
	fs := cmd.Flags()
	o.rowTimeout = 100
	fs.Var(command.InMilliseconds(&o.rowTimeout), "rowtimeout", "timeout for reading one session")
	command.MarkReading(cmd)
	command.MarkMinor(cmd, "peer_port", "mountpoint", "is_online") // an offline client has no peer_host
	command.MarkHTTP(cmd, "rowtimeout")
	return cmd
}

func show(ctx context.Context, f *command.Factory, o *showOptions) error {
	if f.Name == command.VerneMQName && f.Node == "" { // VerneMQ applies the limit to each node
		nodes, _ := f.DataNodes(command.Unrecorded(ctx)) // the list reports a broker that does not answer
		o.Nodes = len(nodes)
	}
	return fetch(ctx, f, &o.Options, &pb.ShowSessionsRequest{
		Filters: o.Filters, RowTimeout: durationpb.New(time.Duration(o.rowTimeout) * time.Millisecond),
	})
}

// Show prints the columns of o for sessions that pass the filters.
func Show(ctx context.Context, f *command.Factory, o *list.Options, filters []*pb.Filter) error {
	return fetch(ctx, f, o, &pb.ShowSessionsRequest{Filters: filters})
}

func fetch(ctx context.Context, f *command.Factory, o *list.Options, req *pb.ShowSessionsRequest) error {
	req.Fields, req.OrderBy = o.Fields, o.OrderBy
	return list.Show(ctx, f, o, func(ctx context.Context, conn grpc.ClientConnInterface, p list.Page) (list.Stream[*pb.SessionRow], error) {
		req.Limit, req.PageToken = p.Limit, p.Token
		return list.Receive(pb.NewSessionServiceClient(conn).ShowSessions(ctx, req))
	})
}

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
