package sinkcmd

import (
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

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
