// Package scriptcmd has the commands about Lua scripts.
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
		"Scripts decide about clients, or hear of what they do. Those of the configuration file (vmq_diversity.script_dir and\n"+
			"vmq_diversity.NAME.file) are there at each start; what is changed here holds on one member until it stops.",
		"  mqadmin script show",
		newShow(f, nil), newLoad(f, nil), newReload(f, nil), newUnload(f, nil))
}

type pathOptions struct{ path string }

// newChange makes a command that does something to one script.
func newChange(f *command.Factory, cmd *cobra.Command, loaded bool, runF, change func(context.Context, pathOptions) error) *cobra.Command {
	var o pathOptions
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if runF != nil {
			return runF(cmd.Context(), o)
		}
		return change(cmd.Context(), o)
	}
	path := kv.Arg{Key: "path", Usage: "the file, on the broker's machine", Value: &o.path, Required: true}
	if loaded {
		path.Usage, path.Complete = "the file, as script show has it", paths(f)
	}
	kv.Bind(cmd, path)
	command.MarkPerNode(cmd)
	return cmd
}

func newLoad(f *command.Factory, runF func(context.Context, pathOptions) error) *cobra.Command {
	return newChange(f, &cobra.Command{
		Use: "load", Short: "Run a script and ask its hooks",
		Long: "The hooks of the script are asked after those of the scripts that are there. It stays loaded until the broker stops:\n" +
			"vmq_diversity.NAME.file in the configuration file loads it at each start.",
		Example: "  mqadmin script load path=/etc/mqadmin/lua/users.lua",
	}, false, runF, func(ctx context.Context, o pathOptions) error {
		return command.Do(ctx, f, "Script successfully loaded!", pb.NewScriptServiceClient, pb.ScriptServiceClient.LoadScript, &pb.LoadScriptRequest{Path: o.path})
	})
}

func newReload(f *command.Factory, runF func(context.Context, pathOptions) error) *cobra.Command {
	return newChange(f, &cobra.Command{
		Use: "reload", Short: "Read a changed script again",
		Long:    "Clients that connect meanwhile wait for nothing. If the new version has a mistake, the one before stays.",
		Example: "  mqadmin script reload path=/etc/mqadmin/lua/users.lua",
	}, true, runF, func(ctx context.Context, o pathOptions) error {
		return command.Do(ctx, f, "Script successfully reloaded!", pb.NewScriptServiceClient, pb.ScriptServiceClient.ReloadScript, &pb.ReloadScriptRequest{Path: o.path})
	})
}

func newUnload(f *command.Factory, runF func(context.Context, pathOptions) error) *cobra.Command {
	cmd := newChange(f, &cobra.Command{
		Use: "unload", Short: "Remove a script",
		Long: "What only this script decided is left to the next script or plugin; without one it is refused. Tables that the script\n" +
			"has in kv are gone.",
		Example: "  mqadmin script unload path=/etc/mqadmin/lua/users.lua",
	}, true, runF, func(ctx context.Context, o pathOptions) error {
		if err := f.Confirm("Clients that only this script lets in are refused from now on. Go on?"); err != nil {
			return err
		}
		return command.Do(ctx, f, "Script successfully unloaded!", pb.NewScriptServiceClient, pb.ScriptServiceClient.UnloadScript, &pb.UnloadScriptRequest{Path: o.path})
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
