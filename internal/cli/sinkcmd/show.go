package sinkcmd

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/admin/sinkspec"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

func newShow(f *command.Factory) *cobra.Command {
	var t target
	cmd := &cobra.Command{
		Use:   "show",
		Short: "List sinks with their state and backlog",
		Long: "The state is running, starting, paused, unavailable, degraded if the target is unavailable on only some\n" +
			"nodes, failing if all attempts of the last ten seconds have failed, or stopped if a node has reached\n" +
			"its limit of dead letters. backlog counts the jobs that the target does not have yet, and out_rate the\n" +
			"jobs that it stores per second. error is the cause of an outage or a slowdown, or else the last error.",
		Example: "  mqadmin sink show\n  mqadmin sink show name=orders --wide",
		RunE: func(cmd *cobra.Command, _ []string) error {
			resp, err := command.Ask(cmd.Context(), f, pb.NewSinkServiceClient, pb.SinkServiceClient.ShowSinks, &pb.ShowSinksRequest{Name: t.name})
			if err != nil {
				return err
			}
			table := f.Table(append(listColumns(), "owner")...)
			if !slices.ContainsFunc(resp.GetSinks(), func(s *pb.Sink) bool { return s.GetError() != "" }) {
				f.HideColumns(table, "error")
			}
			for _, s := range resp.GetSinks() {
				if err := table.Row(append(listCells(s), output.OrNone(s.GetOwner()))...); err != nil {
					return err
				}
			}
			return cmp.Or(f.CloseTable(table, "no sinks were found"), command.PartialFailures(resp.GetFailures()))
		},
	}
	args := t.listArgs(f)[:1]
	args[0].Required = false
	bindArgs(cmd, args)
	command.MarkReading(cmd)
	command.MarkMinor(cmd, "type", "topic", "out_rate", "dead_letters")
	command.MarkWide(cmd, "mountpoint", "url", "completed", "owner")
	return cmd
}

func listColumns() []string {
	return []string{"name", "topic", "mountpoint", "type", "url", "state", "backlog", "out_rate", "completed", "dead_letters", "error"}
}

func listCells(s *pb.Sink) []any {
	g := s.GetGroup()
	return []any{
		s.GetName(), s.GetTopic(), s.GetMountpoint(), s.GetSettings().GetType(), s.GetSettings().GetUrl(), s.GetState(),
		groupstats.CountBacklog(g) + g.GetInFlight(), math.Round(g.GetOutRate()*10) / 10, g.GetCompleted(), g.GetDeadLetters(), s.GetError(),
	}
}

func newInspect(f *command.Factory) *cobra.Command {
	var t target
	cmd := &cobra.Command{
		Use:   "inspect",
		Short: "Explain the state of one sink",
		Long: "Shows the settings without their secrets, says whether the target keeps up, and lists the state and\n" +
			"the last error on each node. Of the machine-readable formats, only --format api includes that list.",
		Example: "  mqadmin sink inspect name=orders",
		RunE: func(cmd *cobra.Command, _ []string) error {
			resp, err := command.Ask(cmd.Context(), f, pb.NewSinkServiceClient, pb.SinkServiceClient.InspectSink,
				&pb.InspectSinkRequest{Name: t.name, Topic: t.topic, Mountpoint: t.mountpoint})
			if err != nil {
				return err
			}
			return cmp.Or(printDetails(f, resp.GetSink()), command.PartialFailures(resp.GetFailures()))
		},
	}
	bindArgs(cmd, t.listArgs(f))
	command.MarkReading(cmd)
	return cmd
}

func printDetails(f *command.Factory, s *pb.Sink) error {
	g := s.GetGroup()
	settings, groupSettings := sinkspec.Format(s.GetSettings()).String(), groupspec.Format(g.GetSettings()).String()
	if f.OutputFormat() != output.Human {
		t := f.Table(append(listColumns(), "settings", "group_settings")...)
		return cmp.Or(t.Row(append(listCells(s), settings, groupSettings)...), t.Close())
	}
	return f.Lines(func(w io.Writer) {
		fmt.Fprintf(w, "Group     %s\nState     %s\n", output.Escape(groupspec.KeyOf(s).String()), s.GetState())
		fmt.Fprintf(w, "Target    %s\nSettings  %s\n", output.Escape(settings), groupSettings)
		fmt.Fprintf(w, "Jobs      %d waiting, %d in flight, %d retrying\n", g.GetWaiting(), g.GetInFlight(), g.GetRetrying())
		fmt.Fprintf(w, "Totals    %d accepted, %d completed, %d dead, %d dropped, %d refused\n",
			g.GetAccepted(), g.GetCompleted(), g.GetDead(), g.GetDropped(), g.GetRefused())
		if g.GetCancelled()+g.GetRepeated() > 0 {
			fmt.Fprintf(w, "          %d cancelled, %d repeated a key\n", g.GetCancelled(), g.GetRepeated())
		}
		fmt.Fprintln(w)
		for _, finding := range g.GetVerdict() {
			fmt.Fprintln(w, output.Escape(strings.TrimSpace(finding.GetText()+" "+finding.GetHelp())))
			for _, line := range remedy.ListCommands(finding) {
				fmt.Fprintln(w, "  "+output.Escape(line))
			}
		}
		fmt.Fprintln(w)
		output.WriteSections(w, []output.Section{listNodes(g)}, f.NoHeaders)
	})
}

func listNodes(g *pb.Group) output.Section {
	nodes := output.Section{
		Title: "Nodes", Columns: []string{"node", "state", "state_seconds", "error_seconds", "error"}, Minor: []string{"state_seconds", "error_seconds"},
	}
	for _, r := range g.GetSinkRunners() {
		var errorAge *int64
		if r.GetError() != "" {
			errorAge = new(int64(r.GetErrorSeconds()))
		}
		nodes.Rows = append(nodes.Rows, []any{r.GetNode(), r.GetState(), int64(r.GetStateSeconds()), output.Value(errorAge), r.GetError()})
	}
	return nodes
}
