package scriptcmd

import (
	"context"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

func newShow(f *command.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use: "show", Short: "List scripts and the run times of their hooks",
		Long: "Prints a table for each script, in the order in which the scripts are called. The table shows the\n" +
			"mean run time of each hook in microseconds. Hooks that have never been called are left out. The mean\n" +
			"run time covers the last 100 calls and includes the wait for a free Lua interpreter.\n\n" +
			"If you use --all-nodes or a machine-readable format, the output is a single table with one row per hook.",
		Example: "  mqadmin script show",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return show(cmd.Context(), f)
		},
	}
	command.MarkPerDataNode(cmd)
	command.MarkReading(cmd)
	command.MarkHTTP(cmd)
	return cmd
}

func show(ctx context.Context, f *command.Factory) error {
	resp, err := command.Ask(ctx, f, pb.NewScriptServiceClient, pb.ScriptServiceClient.ShowScripts, &pb.ShowScriptsRequest{})
	if err != nil {
		return err
	}
	list := resp.GetScripts()
	if f.OutputFormat() == output.Human && !f.All {
		return showBoxes(f, list)
	}
	t := f.Table("script", "hook", "microseconds")
	for _, s := range list {
		if len(s.GetHooks()) == 0 {
			if err := t.Row(s.GetPath(), nil, nil); err != nil {
				return err
			}
		}
		for _, h := range s.GetHooks() {
			if err := t.Row(s.GetPath(), h.GetHook(), h.GetMean().AsDuration().Microseconds()); err != nil {
				return err
			}
		}
	}
	return t.Close()
}

// showBoxes writes VerneMQ's table for each script.
func showBoxes(f *command.Factory, list []*pb.Script) error {
	for _, s := range list {
		columns, cells := []string{"script"}, []any{s.GetPath()}
		for _, h := range s.GetHooks() {
			columns, cells = append(columns, h.GetHook()), append(cells, h.GetMean().AsDuration().Microseconds())
		}
		t := f.Table(columns...)
		if err := t.Row(cells...); err != nil {
			return err
		}
		if err := t.Close(); err != nil {
			return err
		}
	}
	return nil
}
