// Package topcmd implements the command that shows the busiest nodes, clients and topics.
package topcmd

import (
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
		Short: "Watch the busiest members, clients and topics",
		Long: "Counts the messages of the whole cluster and shows rates per second: of members, of clients and topics with the most\n" +
			"messages, and the clients for which the most wait; one that is online takes them too slowly. Nothing is counted while\n" +
			"nobody looks.\n\n" +
			"On a terminal the screen is renewed every --interval: 1 to 4 choose a table, 0 shows all, p pauses, q ends. Elsewhere,\n" +
			"and with --once, it counts once. Formats for programs have one table: nodes, or that of show.",
		Example: "  mqadmin top\n" +
			"  mqadmin top --once\n" +
			"  mqadmin top --once show=clients --limit=3 --format=json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case o.interval < 100*time.Millisecond || o.interval > 10*time.Second:
				return command.Usage("--interval must be between 100ms and 10s")
			case o.limit == 0 || o.limit > 100:
				return command.Usage("--limit must be between 1 and 100")
			}
			if f.IO.InTTY && f.IO.OutTTY && !o.once && f.OutputFormat() == output.Human {
				return watch(cmd.Context(), f, &o)
			}
			return printOnce(cmd.Context(), f, &o)
		},
	}
	kv.Bind(cmd, kv.Arg{Key: "show", Usage: "one table instead of all", Value: &o.show, Enum: names()})
	fs := cmd.Flags()
	fs.DurationVar(&o.interval, "interval", 2*time.Second, "how long to count")
	fs.Uint32Var(&o.limit, "limit", 10, "most rows of clients, topics and queues")
	fs.BoolVar(&o.once, "once", false, "count once, then end")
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
		err = f.Lines(func(w io.Writer) { writeAll(w, resp, "", nil, 0) })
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
	if err == nil && len(resp.GetFailures()) > 0 {
		return command.Partial("no answer from %s", failures(resp))
	}
	return err
}

func failures(resp *pb.ShowActivityResponse) string {
	var list []string
	for _, n := range resp.GetFailures() {
		list = append(list, fmt.Sprintf("%s (%s)", n.GetNode(), output.Escape(n.GetMessage())))
	}
	return strings.Join(list, ", ")
}
