// Package topcmd implements the command that shows the busiest nodes, clients and topics.
package topcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// maxLimit is the largest number of rows of each kind that a broker returns.
const maxLimit = 100

type options struct {
	show     string
	interval time.Duration
	limit    uint32
	once     bool
}

// New returns the command "top".
func New(f *command.Factory) *cobra.Command {
	var o options
	cmd := &cobra.Command{
		Use:   "top",
		Short: "Watch the busiest nodes, clients and topics",
		Long: "Shows the load of each node, the clients and topics with the most messages per second, and the\n" +
			"longest queues. If an online client has a long queue, the client is receiving its messages too\n" +
			"slowly. The nodes collect statistics on clients and topics only while this command runs. Shared\n" +
			"groups are listed too, those with problems first.\n\n" +
			"On a terminal, the screen is updated every --interval and shows as many rows as fit. Press 1 to 5 to\n" +
			"show one table, 0 to show all, p to pause, and q to quit. A CPU value of 100 % means that one\n" +
			"processor is fully used.\n\n" +
			"Without a terminal, or with --once, the command measures one interval and exits. In machine-readable\n" +
			"formats, the command prints only one table, which you select with show=. Without show=, the command\n" +
			"prints the table of nodes.",
		Example: "  mqadmin top\n" +
			"  mqadmin top --once\n" +
			"  mqadmin top --once show=clients --limit=3 --format=json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case o.interval < 100*time.Millisecond || o.interval > 10*time.Second:
				return command.Usage("--interval must be between 100ms and 10s")
			case o.limit == 0 || o.limit > maxLimit:
				return command.Usage("--limit must be between 1 and %d", maxLimit)
			}
			if f.IO.InTTY && f.IO.OutTTY && !o.once && f.OutputFormat() == output.Human {
				if !cmd.Flags().Changed("limit") {
					o.limit = maxLimit // the screen shows those that fit
				}
				return watch(cmd.Context(), f, &o)
			}
			return printOnce(cmd.Context(), f, &o)
		},
	}
	kv.Bind(cmd, kv.Arg{Key: "show", Usage: "show only this table", Value: &o.show, Enum: names()})
	fs := cmd.Flags()
	fs.DurationVar(&o.interval, "interval", 2*time.Second, "length of each measurement")
	fs.Uint32Var(&o.limit, "limit", 10, "maximum number of clients, topics and queues; on a terminal, the default is as many as fit")
	fs.BoolVar(&o.once, "once", false, "measure once and exit")
	command.MarkHTTP(cmd, "interval", "once", "show")
	return cmd
}

// measure asks for the activity of the next interval.
func (o *options) measure(ctx context.Context, f *command.Factory) (*pb.ShowActivityResponse, error) {
	return command.Ask(ctx, f, pb.NewActivityServiceClient, pb.ActivityServiceClient.ShowActivity,
		&pb.ShowActivityRequest{Period: durationpb.New(o.interval), Limit: o.limit})
}

func printOnce(ctx context.Context, f *command.Factory, o *options) error {
	resp, err := o.measure(ctx, f)
	if err != nil {
		return err
	}
	if f.OutputFormat() == output.Human && o.show == "" {
		err = f.Lines(func(w io.Writer) { writeAll(w, resp, f.NoHeaders) })
	} else {
		s := sections()[0]
		for _, other := range sections() {
			if other.name == o.show {
				s = other
			}
		}
		t := f.Table(s.columns...)
		for _, row := range s.rows(resp) {
			if err := t.Row(row...); err != nil {
				return err
			}
		}
		err = t.Close()
	}
	return cmp.Or(err, command.PartialFailures(resp.GetFailures()))
}

func failures(resp *pb.ShowActivityResponse) string {
	var list []string
	for _, n := range resp.GetFailures() {
		list = append(list, fmt.Sprintf("%s (%s)", n.GetNode(), output.Escape(n.GetMessage())))
	}
	return strings.Join(list, ", ")
}
