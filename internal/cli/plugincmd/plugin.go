// Package plugincmd implements the commands that list, enable and disable plugins, and those of the plugins for bridges, Lua scripts
// and webhooks.
package plugincmd

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

// New returns the command "plugin".
func New(f *command.Factory) *cobra.Command {
	return command.NewGroup("plugin", "List, enable and disable plugins",
		"All plugins are built into the broker. Changes made with these commands last until the broker stops.\n"+
			"To make a change permanent, set plugins.NAME in the configuration file.",
		"  mqadmin plugin show",
		newPluginShow(f), newSwitch(f, true), newSwitch(f, false))
}

func completePlugins(f *command.Factory) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
		resp := command.Peek(cmd.Context(), f, pb.NewPluginServiceClient, pb.PluginServiceClient.ShowPlugins, &pb.ShowPluginsRequest{})
		var out []string
		for _, p := range resp.GetPlugins() {
			out = append(out, p.GetPlugin())
		}
		return kv.Candidates(out), cobra.ShellCompDirectiveNoFileComp
	}
}

func completeHooks(f *command.Factory) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
		resp := command.Peek(cmd.Context(), f, pb.NewPluginServiceClient, pb.PluginServiceClient.ShowPlugins, &pb.ShowPluginsRequest{})
		var out []string
		for _, p := range resp.GetPlugins() {
			out = append(out, p.GetHooks()...)
		}
		slices.Sort(out)
		return kv.Candidates(slices.Compact(out)), cobra.ShellCompDirectiveNoFileComp
	}
}

type pluginOptions struct {
	plugin, hook string
	internal     bool
}

func newPluginShow(f *command.Factory) *cobra.Command {
	var o pluginOptions
	cmd := &cobra.Command{
		Use:   "show",
		Short: "List enabled plugins",
		Long: "Prints one row for each plugin and hook, in the order in which the broker calls the plugins. Use\n" +
			"--internal to include disabled plugins and the broker's internal hooks.",
		Example: "  mqadmin plugin show\n  mqadmin plugin show --hook=auth_on_register",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return showPlugins(cmd.Context(), f, o)
		},
	}
	fs := cmd.Flags()
	fs.StringVar(&o.plugin, "plugin", "", "show only this plugin")
	fs.StringVar(&o.hook, "hook", "", "show only plugins that implement this hook")
	fs.BoolVar(&o.internal, "internal", false, "include disabled plugins and internal hooks")
	kv.CompleteFlag(cmd, "plugin", completePlugins(f))
	kv.CompleteFlag(cmd, "hook", completeHooks(f))
	kv.BindName(cmd, "plugin")
	command.MarkPerDataNode(cmd)
	command.MarkReading(cmd)
	command.MarkHTTP(cmd, "hook", "internal", "plugin")
	return cmd
}

// excludes reports whether the flags leave a plugin out.
func (o pluginOptions) excludes(p *pb.Plugin) bool {
	switch {
	case o.hook != "" && !slices.Contains(p.GetHooks(), o.hook):
		return true
	case o.plugin != "":
		return p.GetPlugin() != o.plugin
	}
	return !o.internal && (!p.GetEnabled() || p.GetType() == "internal")
}

func showPlugins(ctx context.Context, f *command.Factory, o pluginOptions) error {
	resp, err := command.Ask(ctx, f, pb.NewPluginServiceClient, pb.PluginServiceClient.ShowPlugins, &pb.ShowPluginsRequest{})
	if err != nil {
		return err
	}
	list := resp.GetPlugins()
	if o.plugin != "" && !slices.ContainsFunc(list, func(p *pb.Plugin) bool { return p.GetPlugin() == o.plugin }) {
		return &command.Failure{
			Code: command.ExitFailed, Reason: "PLUGIN_UNKNOWN", Message: "there is no plugin " + o.plugin,
			Hint: "to list the plugins, run: " + f.Name + " plugin show --internal",
		}
	}
	t := f.Table("Plugin", "Type", "Hook(s)", "M:F/A")
	resp.Plugins = slices.DeleteFunc(list, o.excludes) // in the response, for --format api
	for _, p := range resp.GetPlugins() {
		kind := p.GetType()
		if !p.GetEnabled() {
			kind += " (off)"
		}
		if len(p.GetHooks()) == 0 && o.hook == "" {
			if err := t.Row(p.GetPlugin(), kind, "", ""); err != nil {
				return err
			}
		}
		for i, h := range p.GetHooks() {
			if o.hook != "" && h != o.hook {
				continue
			}
			if err := t.Row(p.GetPlugin(), kind, h, p.GetFunctions()[i]); err != nil {
				return err
			}
		}
	}
	return t.Close()
}

type switchOptions struct {
	name, path, module, function, hook string
	arity                              int
}

func (o switchOptions) check() error {
	foreign := "external plugins cannot be loaded; use --name with a built-in plugin"
	switch {
	case o.module != "" || o.function != "" || o.hook != "" || o.arity != 0:
		return command.Usage("%s", foreign)
	case o.path != "":
		return command.Usage("--path: %s", foreign)
	case o.name == "":
		return command.Usage("--name is missing; for example: --name=vmq_acl")
	}
	return nil
}

func newSwitch(f *command.Factory, on bool) *cobra.Command {
	var o switchOptions
	cmd := &cobra.Command{
		Use: "disable", Short: "Disable a plugin",
		Long: "Disables a plugin until the broker stops. If you disable the last authentication or authorization\n" +
			"plugin, what clients may do depends only on the setting allow_anonymous.",
		Example: "  mqadmin plugin disable --name=vmq_passwd",
		Args:    kv.NoWords,
	}
	if on {
		cmd.Use, cmd.Short = "enable", "Enable a plugin"
		cmd.Long = "Enables a built-in plugin until the broker stops. Erlang modules and plugin paths are not supported."
		cmd.Example = "  mqadmin plugin enable --name=vmq_acl"
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := o.check(); err != nil {
			return err
		}
		return switchPlugin(cmd.Context(), f, o.name, on)
	}
	fs := cmd.Flags()
	fs.StringVarP(&o.name, "name", "n", "", "name of the plugin")
	fs.StringVarP(&o.path, "path", "p", "", "rejected, because only built-in plugins are supported")
	fs.StringVarP(&o.module, "module", "m", "", "rejected, because only built-in plugins are supported")
	fs.StringVarP(&o.function, "function", "f", "", "rejected, because only built-in plugins are supported")
	fs.IntVarP(&o.arity, "arity", "a", 0, "rejected, because only built-in plugins are supported")
	fs.StringVar(&o.hook, "hook", "", "rejected, because only built-in plugins are supported")
	kv.BindName(cmd, "name")
	kv.CompleteFlag(cmd, "name", completePlugins(f))
	command.MarkPerDataNode(cmd)
	if !on {
		command.MarkDestructive(cmd)
	}
	command.MarkChanging(cmd)
	command.MarkHTTP(cmd, "arity", "function", "hook", "module", "name", "path")
	return cmd
}

func switchPlugin(ctx context.Context, f *command.Factory, name string, on bool) error {
	if !on {
		if err := f.Confirm("Clients that depend on " + name + " for access will be refused. Continue?"); err != nil {
			return err
		}
	}
	var changed bool
	var err error
	if on {
		var resp *pb.EnablePluginResponse
		resp, err = command.Ask(ctx, f, pb.NewPluginServiceClient, pb.PluginServiceClient.EnablePlugin, &pb.EnablePluginRequest{Plugin: name})
		changed = resp.GetChanged()
	} else {
		var resp *pb.DisablePluginResponse
		resp, err = command.Ask(ctx, f, pb.NewPluginServiceClient, pb.PluginServiceClient.DisablePlugin, &pb.DisablePluginRequest{Plugin: name})
		changed = resp.GetChanged()
	}
	if err != nil {
		return err
	}
	if !changed {
		return f.Unchanged("Done", name+" was already "+map[bool]string{true: "on", false: "off"}[on])
	}
	return f.Changed("Done", command.Counts{map[bool]string{true: "plugins_enabled", false: "plugins_disabled"}[on]: 1})
}
