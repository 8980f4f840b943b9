package plugincmd

import (
	"context"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// NewScript returns the command "script".
func NewScript(f *command.Factory) *cobra.Command {
	return command.NewGroup("script", "Show, load and unload Lua scripts",
		"Lua scripts can authenticate and authorize clients, and react to events. At startup, the broker\n"+
			"loads the scripts that the settings vmq_diversity.script_dir and vmq_diversity.NAME.file specify.\n"+
			"Changes made with the script commands apply to one node and last until that node stops.",
		"  mqadmin script show",
		newScriptShow(f), newScriptLoad(f), newScriptReload(f), newScriptUnload(f))
}

type scriptOptions struct{ path string }

// newScriptChange makes a command that does something to one script.
func newScriptChange(f *command.Factory, cmd *cobra.Command, loaded bool, change func(context.Context, scriptOptions) error) *cobra.Command {
	var o scriptOptions
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return change(cmd.Context(), o)
	}
	path := kv.Arg{Key: "path", Usage: "path of the script on the broker's host", Value: &o.path, Required: true}
	if loaded {
		path.Usage, path.Complete = "path of the script, as listed by \"script show\"", completeScripts(f)
	}
	kv.Bind(cmd, path)
	command.MarkPerDataNode(cmd)
	command.MarkChanging(cmd)
	command.MarkHTTP(cmd, "path")
	return cmd
}

func newScriptLoad(f *command.Factory) *cobra.Command {
	return newScriptChange(f, &cobra.Command{
		Use: "load", Short: "Load a script",
		Long: "Loads a script, which stays loaded until the broker stops. The broker calls the hooks of the new\n" +
			"script after the hooks of the scripts that are already loaded. To load a script at every start, set\n" +
			"vmq_diversity.NAME.file in the configuration file.",
		Example: "  mqadmin script load path=/etc/mqadmin/lua/users.lua",
	}, false, func(ctx context.Context, o scriptOptions) error {
		return command.Do(ctx, f, "Script successfully loaded!", pb.NewScriptServiceClient, pb.ScriptServiceClient.LoadScript, &pb.LoadScriptRequest{Path: o.path})
	})
}

func newScriptReload(f *command.Factory) *cobra.Command {
	return newScriptChange(f, &cobra.Command{
		Use: "reload", Short: "Reload a script from its file",
		Long: "Reloads a script without delaying clients that are connecting. If the new version fails to load, the\n" +
			"previous version stays active.",
		Example: "  mqadmin script reload path=/etc/mqadmin/lua/users.lua",
	}, true, func(ctx context.Context, o scriptOptions) error {
		return command.Do(ctx, f, "Script successfully reloaded!", pb.NewScriptServiceClient, pb.ScriptServiceClient.ReloadScript,
			&pb.ReloadScriptRequest{Path: o.path})
	})
}

func newScriptUnload(f *command.Factory) *cobra.Command {
	cmd := newScriptChange(f, &cobra.Command{
		Use: "unload", Short: "Unload a script",
		Long: "Unloads a script and deletes its key-value (kv) tables. The requests that the script used to handle\n" +
			"then go to the next script or plugin. If no other script or plugin handles a request, the request is\n" +
			"denied.",
		Example: "  mqadmin script unload path=/etc/mqadmin/lua/users.lua",
	}, true, func(ctx context.Context, o scriptOptions) error {
		if err := f.Confirm("Clients that depend on this script for access will be refused. Continue?"); err != nil {
			return err
		}
		resp, err := command.Ask(ctx, f, pb.NewScriptServiceClient, pb.ScriptServiceClient.UnloadScript, &pb.UnloadScriptRequest{Path: o.path})
		if err != nil {
			return f.PrintEffect("Nothing changed", nil, err)
		}
		return f.PrintEffect("Script successfully unloaded!", resp.GetEffect(), nil)
	})
	command.MarkDestructive(cmd)
	return cmd
}

// completeScripts completes those of loaded scripts.
func completeScripts(f *command.Factory) func(context.Context) []string {
	return func(ctx context.Context) []string {
		resp := command.Peek(ctx, f, pb.NewScriptServiceClient, pb.ScriptServiceClient.ShowScripts, &pb.ShowScriptsRequest{})
		var out []string
		for _, s := range resp.GetScripts() {
			out = append(out, s.GetPath())
		}
		return out
	}
}

func newScriptShow(f *command.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use: "show", Short: "List scripts and the run times of their hooks",
		Long: "Prints a table for each script, in the order in which the scripts are called. The table shows the\n" +
			"mean run time of each hook in microseconds. Hooks that have never been called are left out. The mean\n" +
			"run time covers the last 100 calls and includes the wait for a free Lua interpreter.\n\n" +
			"If you use --all-nodes or a machine-readable format, the output is a single table with one row per hook.",
		Example: "  mqadmin script show",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return showScripts(cmd.Context(), f)
		},
	}
	command.MarkPerDataNode(cmd)
	command.MarkReading(cmd)
	command.MarkHTTP(cmd)
	return cmd
}

func showScripts(ctx context.Context, f *command.Factory) error {
	resp, err := command.Ask(ctx, f, pb.NewScriptServiceClient, pb.ScriptServiceClient.ShowScripts, &pb.ShowScriptsRequest{})
	if err != nil {
		return err
	}
	list := resp.GetScripts()
	if f.OutputFormat() == output.Human && !f.All {
		return printScriptBoxes(f, list)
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

// printScriptBoxes writes VerneMQ's table for each script.
func printScriptBoxes(f *command.Factory, list []*pb.Script) error {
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
