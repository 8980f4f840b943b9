package sessioncmd

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/list"
)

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
