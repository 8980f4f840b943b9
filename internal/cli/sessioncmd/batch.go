package sessioncmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

// batchOptions are those of disconnect clients and disconnect batch.
type batchOptions struct {
	clientIDs  string
	count      string
	exclude    []string
	nodes      []string
	mountpoint string
	cleanup    bool
}

func newClients(f *command.Factory) *cobra.Command {
	o := &batchOptions{}
	cmd := &cobra.Command{
		Use:   "clients",
		Short: "Disconnect a list of clients",
		Long: "Works like \"session disconnect\" for each client id in a comma-separated list. Unknown client ids are\n" +
			"not an error. If a client id contains a comma, use \"session disconnect\" instead.",
		Example: "  mqadmin session disconnect clients client-ids=sensor-17,sensor-18\n" +
			"  mqadmin session disconnect clients client-ids=sensor-17,sensor-18 -c",
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context(), f) },
	}
	kv.Bind(cmd, kv.Arg{Key: "client-ids", Usage: "comma-separated MQTT client ids", Value: &o.clientIDs, Required: true})
	o.bind(cmd)
	command.MarkHTTP(cmd, "cleanup", "client-ids", "mountpoint")
	return cmd
}

func newBatch(f *command.Factory) *cobra.Command {
	o := &batchOptions{}
	cmd := &cobra.Command{
		Use:   "batch",
		Short: "Disconnect a given number of clients",
		Long: "Disconnects a given number of clients, so that a load balancer can redistribute them when they\n" +
			"reconnect. The number in count= is the total over all nodes, not a number per node. Use --node to\n" +
			"disconnect only the clients of certain nodes.\n\n" +
			"The command begins with the clients of the node that mqadmin is connected to. On each node, it picks\n" +
			"the clients at random. Use -f to exclude clients. To spread the clients evenly over the nodes, use\n" +
			"\"cluster rebalance\".",
		Example: "  mqadmin session disconnect batch count=100\n" +
			"  mqadmin session disconnect batch count=100 -f backend,monitor -n VerneMQ@192.168.100.124\n" +
			"  mqadmin session disconnect batch count=100 --dry-run",
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context(), f) },
	}
	kv.Bind(cmd, kv.Arg{Key: "count", Usage: "maximum number of clients to disconnect", Value: &o.count, Required: true})
	fs := cmd.Flags()
	fs.StringSliceVarP(&o.exclude, "filter-client-ids", "f", nil, "comma-separated client ids to exclude")
	fs.StringSliceVarP(&o.nodes, "node", "n", nil, "disconnect only clients of these nodes (comma-separated)")
	kv.CompleteFlag(cmd, "node", command.Complete(f.NodeNames()))
	kv.CompleteFlag(cmd, "filter-client-ids", cobra.NoFileCompletions)
	o.bind(cmd)
	command.MarkHTTP(cmd, "cleanup", "count", "filter-client-ids", "mountpoint")
	return cmd
}

func (o *batchOptions) bind(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.StringVarP(&o.mountpoint, "mountpoint", "m", "", "mountpoint of the clients")
	fs.BoolVarP(&o.cleanup, "cleanup", "c", false, "also delete the sessions, with their subscriptions and queued messages")
	kv.CompleteFlag(cmd, "mountpoint", cobra.NoFileCompletions)
	command.MarkDestructive(cmd)
}

func (o *batchOptions) request() (*pb.DisconnectSessionsRequest, error) {
	req := &pb.DisconnectSessionsRequest{Mountpoint: o.mountpoint, Cleanup: o.cleanup}
	if o.clientIDs != "" {
		for id := range strings.SplitSeq(o.clientIDs, ",") {
			if id = strings.TrimLeft(id, " "); id == "" {
				return nil, command.Usage("client-ids %q contains an empty client id", o.clientIDs)
			}
			req.ClientIds = append(req.ClientIds, id)
		}
		return req, nil
	}
	n, err := strconv.ParseUint(o.count, 10, 32)
	if err != nil || n == 0 {
		return nil, command.Usage("count %q is not a positive number", o.count)
	}
	req.Count, req.ExcludeClientIds, req.Nodes = uint32(n), o.exclude, o.nodes
	return req, nil
}

func (o *batchOptions) run(ctx context.Context, f *command.Factory) error {
	req, err := o.request()
	if err != nil {
		return err
	}
	for _, id := range slices.DeleteFunc(slices.Clone(o.exclude), func(id string) bool { return !looksMistaken.MatchString(id) }) {
		if exists, err := hasSessionWith(command.Unrecorded(ctx), f, "client_id", pb.Filter_OPERATOR_EQUAL, id); err != nil {
			return err
		} else if !exists {
			return command.Usage("-f %q spares no client, because it takes exact client ids that commas separate; nothing was changed", id)
		}
	}
	if err := f.Confirm(question(req)); err != nil {
		return err
	}
	ctx, cancel := f.LongContext(ctx)
	defer cancel()
	conn, err := f.Conn(ctx)
	if err != nil {
		return err
	}
	stream, err := pb.NewSessionServiceClient(conn).DisconnectSessions(ctx, req)
	if err != nil {
		return err
	}
	report := f.Progress()
	defer report.Close()
	for {
		resp, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return errors.New("the broker ended its response without sending a result")
		}
		if err != nil {
			return err
		}
		if p := resp.GetProgress(); p != nil && !f.DryRun {
			report.Report(fmt.Sprintf("Disconnected %d/%d", p.GetDone(), p.GetTotal()),
				command.Bar{Name: "Disconnected", Done: int64(p.GetDone()), Total: int64(p.GetTotal())})
		}
		if r := resp.GetResult(); r != nil {
			report.Close()
			return printResult(f, r)
		}
	}
}

func question(req *pb.DisconnectSessionsRequest) string {
	who := human.Count(len(req.GetClientIds()), "client")
	if req.GetCount() > 0 {
		who = "up to " + human.Count(req.GetCount(), "client")
	}
	if req.GetCleanup() {
		return fmt.Sprintf("This will disconnect %s and delete their subscriptions and queued messages. Continue?", who)
	}
	return fmt.Sprintf("This will disconnect %s. Continue?", who)
}

// printResult prints the result, and then the failures.
func printResult(f *command.Factory, r *pb.DisconnectResult) error {
	for _, id := range r.GetUnknownClientIds() {
		f.Note("note: there was nothing to do for client id %q", id)
	}
	warnOfDeletedJobs(f, r.GetDeletedJobs())
	changes := command.Counts{"connections_closed": r.GetDisconnected(), "sessions_deleted": r.GetCleaned(), "jobs_deleted": r.GetDeletedJobs()}
	if err := f.Changed("Done", changes); err != nil {
		return err
	}
	if r.GetFailed() == 0 && len(r.GetFailures()) == 0 {
		return nil
	}
	var why []string
	for _, n := range r.GetFailures() {
		why = append(why, n.GetNode()+" ("+n.GetMessage()+")")
	}
	return command.Partial("%d sessions could not be disconnected; %s", r.GetFailed(), strings.Join(why, ", "))
}
