// Package sinkcmd implements the commands that define, show and test sinks.
package sinkcmd

import (
	"cmp"
	"context"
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
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// New returns the command "sink".
func New(f *command.Factory) *cobra.Command {
	return command.NewGroup("sink", "Deliver messages to PostgreSQL, Kafka or a web service",
		"A sink is a declared group whose jobs the broker itself writes to a target. A job is complete only\n"+
			"when the target has committed it. During an outage the jobs wait, and use up no attempts.\n\n"+
			"The group has the name and the topic of the sink, so \"group wait\", \"group purge\", \"group move\" and\n"+
			"\"dead-letter\" apply to it. Clients cannot subscribe to it.",
		"  mqadmin sink add name=orders topic=orders/# type=http url=https://example.com/in\n  mqadmin sink show",
		newShow(f), newInspect(f), newAdd(f), newSet(f), newTest(f), newPause(f), newResume(f), newDelete(f))
}

// target names a sink.
type target struct{ name, topic, mountpoint string }

func (t *target) listArgs(f *command.Factory) []kv.Arg {
	return []kv.Arg{
		{Key: "name", Usage: "name of the sink", Value: &t.name, Required: true, Bare: true, Complete: completeNames(f)},
		{Key: "topic", Usage: "topic filter, if several sinks have this name", Value: &t.topic},
		{Key: "mountpoint", Usage: "mountpoint of the sink", Value: &t.mountpoint},
	}
}

func completeNames(f *command.Factory) func(context.Context) []string {
	return func(ctx context.Context) (names []string) {
		for _, s := range command.Peek(ctx, f, pb.NewSinkServiceClient, pb.SinkServiceClient.ShowSinks, &pb.ShowSinksRequest{}).GetSinks() {
			names = append(names, s.GetName())
		}
		return slices.Compact(names)
	}
}

// bindArgs adds arguments to a command. The HTTP API gets all except fileArgs, with which it would read the files of the broker.
func bindArgs(cmd *cobra.Command, args []kv.Arg, fileArgs ...kv.Arg) {
	kv.Bind(cmd, slices.Concat(args, fileArgs)...)
	var keys []string
	for _, a := range args {
		keys = append(keys, a.Key)
	}
	command.MarkHTTP(cmd, keys...)
}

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

func newTest(f *command.Factory) *cobra.Command {
	var t target
	var payload string
	cmd := &cobra.Command{
		Use:   "test",
		Short: "Try the target from each node",
		Long: "Each node opens a new connection to the target, and for postgres also checks the table or the\n" +
			"statement. For kafka, it checks the login, the topic, the permission to write, and the leader of each\n" +
			"partition. Nothing is stored, and a web service gets no message. The command also works while the\n" +
			"sink is paused. If the test fails on any node, it exits with code 8.\n\n" +
			"With payload, topic is that of a sample message. A postgres sink runs its statement for the sample,\n" +
			"shows the type and the value of each placeholder, and rolls back. Sequences advance nevertheless.\n" +
			"Of the machine-readable formats, only --format api includes the values.",
		Example: "  mqadmin sink test name=orders\n  mqadmin sink test name=climate topic=plant/7/climate payload=21.5",
		RunE: func(cmd *cobra.Command, _ []string) error {
			req := &pb.TestSinkRequest{Name: t.name, Topic: t.topic, Mountpoint: t.mountpoint}
			if payload != "" {
				req.Topic, req.Sample = "", &pb.SinkSample{Topic: t.topic, Payload: []byte(payload)}
			}
			resp, err := command.Ask(cmd.Context(), f, pb.NewSinkServiceClient, pb.SinkServiceClient.TestSink, req)
			if err != nil {
				return err
			}
			return printResults(f, resp)
		},
	}
	args := append(t.listArgs(f), kv.Arg{Key: "payload", Usage: "postgres: payload of a sample message", Value: &payload})
	args[1].Usage = "topic of the sample; without one, the sink's filter if several sinks have this name"
	bindArgs(cmd, args)
	return cmd
}

func printResults(f *command.Factory, resp *pb.TestSinkResponse) error {
	table, failed := f.Table("node", "passed", "result"), 0
	for _, r := range resp.GetResults() {
		if !r.GetPassed() {
			failed++
		}
		if err := table.Row(r.GetNode(), r.GetPassed(), r.GetText()); err != nil {
			return err
		}
	}
	if err := table.Close(); err != nil {
		return err
	}
	if err := printValues(f, resp.GetResults()); err != nil {
		return err
	}
	if failed > 0 {
		return command.CheckFailed("the test failed on " + human.Count(failed, "node"))
	}
	return command.PartialFailures(resp.GetFailures())
}

// printValues shows the values of the first node that has any, because all nodes run the same statement.
func printValues(f *command.Factory, results []*pb.SinkTestResult) error {
	i := slices.IndexFunc(results, func(r *pb.SinkTestResult) bool { return len(r.GetValues()) > 0 })
	if i < 0 || f.OutputFormat() != output.Human {
		return nil
	}
	values := output.Section{Title: "Values", Columns: []string{"placeholder", "type", "value"}}
	for _, v := range results[i].GetValues() {
		text := v.GetValue()
		if v.Value == nil {
			text = "NULL"
		}
		values.Rows = append(values.Rows, []any{v.GetPlaceholder(), v.GetType(), text})
	}
	return f.Lines(func(w io.Writer) {
		fmt.Fprintln(w)
		output.WriteSections(w, []output.Section{values}, f.NoHeaders)
	})
}
