// Package scriptcmd implements the commands that list, load and unload Lua scripts.
package scriptcmd

import (
	"context"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

// New returns the command "script".
func New(f *command.Factory) *cobra.Command {
	return command.NewGroup("script", "Show, load and unload Lua scripts",
		"Lua scripts can authenticate and authorize clients, and react to events. At startup, the broker\n"+
			"loads the scripts that the settings vmq_diversity.script_dir and vmq_diversity.NAME.file specify.\n"+
			"Changes made with the script commands apply to one node and last until that node stops.",
		"  mqadmin script show",
		newShow(f), newLoad(f), newReload(f), newUnload(f))
}

type pathOptions struct{ path string }

// newChange makes a command that does something to one script.
func newChange(f *command.Factory, cmd *cobra.Command, loaded bool, change func(context.Context, pathOptions) error) *cobra.Command {
	var o pathOptions
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return change(cmd.Context(), o)
	}
	path := kv.Arg{Key: "path", Usage: "path of the script on the broker's host", Value: &o.path, Required: true}
	if loaded {
		path.Usage, path.Complete = "path of the script, as listed by \"script show\"", paths(f)
	}
	kv.Bind(cmd, path)
	command.MarkPerDataNode(cmd)
	command.MarkChanging(cmd)
	command.MarkHTTP(cmd, "path")
	return cmd
}

func newLoad(f *command.Factory) *cobra.Command {
	return newChange(f, &cobra.Command{
		Use: "load", Short: "Load a script",
		Long: "Loads a script, which stays loaded until the broker stops. The broker calls the hooks of the new\n" +
			"script after the hooks of the scripts that are already loaded. To load a script at every start, set\n" +
			"vmq_diversity.NAME.file in the configuration file.",
		Example: "  mqadmin script load path=/etc/mqadmin/lua/users.lua",
	}, false, func(ctx context.Context, o pathOptions) error {
		return command.Do(ctx, f, "Script successfully loaded!", pb.NewScriptServiceClient, pb.ScriptServiceClient.LoadScript, &pb.LoadScriptRequest{Path: o.path})
	})
}

func newReload(f *command.Factory) *cobra.Command {
	return newChange(f, &cobra.Command{
		Use: "reload", Short: "Reload a script from its file",
		Long: "Reloads a script without delaying clients that are connecting. If the new version fails to load, the\n" +
			"previous version stays active.",
		Example: "  mqadmin script reload path=/etc/mqadmin/lua/users.lua",
	}, true, func(ctx context.Context, o pathOptions) error {
		return command.Do(ctx, f, "Script successfully reloaded!", pb.NewScriptServiceClient, pb.ScriptServiceClient.ReloadScript,
			&pb.ReloadScriptRequest{Path: o.path})
	})
}

func newUnload(f *command.Factory) *cobra.Command {
	cmd := newChange(f, &cobra.Command{
		Use: "unload", Short: "Unload a script",
		Long: "Unloads a script and deletes its key-value (kv) tables. The requests that the script used to handle\n" +
			"then go to the next script or plugin. If no other script or plugin handles a request, the request is\n" +
			"denied.",
		Example: "  mqadmin script unload path=/etc/mqadmin/lua/users.lua",
	}, true, func(ctx context.Context, o pathOptions) error {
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

// paths completes those of loaded scripts.
func paths(f *command.Factory) func(context.Context) []string {
	return func(ctx context.Context) []string {
		resp := command.Peek(ctx, f, pb.NewScriptServiceClient, pb.ScriptServiceClient.ShowScripts, &pb.ShowScriptsRequest{})
		var out []string
		for _, s := range resp.GetScripts() {
			out = append(out, s.GetPath())
		}
		return out
	}
}
