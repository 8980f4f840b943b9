package settingcmd

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

// apps completes app=; the broker knows them all.
func apps(f *command.Factory) func(context.Context) []string {
	return func(ctx context.Context) []string {
		var out []string
		seen := map[string]bool{}
		for _, s := range known(ctx, f) {
			if !seen[s.GetApp()] {
				seen[s.GetApp()] = true
				out = append(out, s.GetApp())
			}
		}
		return out
	}
}

// completeKeys completes key=.
func completeKeys(f *command.Factory) func(context.Context) []string {
	return func(ctx context.Context) []string {
		var out []string
		for _, s := range known(ctx, f) {
			out = append(out, s.GetKey())
		}
		return out
	}
}

type configOptions struct {
	scope
	app, key      string
	local, global bool
}

func newConfigShow(f *command.Factory) *cobra.Command {
	var o configOptions
	cmd := &cobra.Command{
		Use:   "show",
		Short: "List every setting that has a value",
		Long: "Lists the settings of the connected node. The column in which a value appears shows where the value comes from:\n\n" +
			"  Env     the default, the configuration file, the environment or the command line\n" +
			"  Node    \"set\" on this node\n" +
			"  Global  \"config set --persist\"\n\n" +
			"The Origin column shows the exact source of each value, such as the file and line.",
		Example: "  mqadmin config show\n" +
			"  mqadmin config show app=vmq_acl\n" +
			"  mqadmin config show app=vmq_server -k max_client_id_size",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return configShow(cmd.Context(), f, o)
		},
	}
	kv.Bind(cmd, kv.Arg{Key: "app", Usage: "select the settings of the broker (vmq_server) or of one plugin", Value: &o.app, Complete: apps(f)})
	cmd.Flags().StringVarP(&o.key, "key", "k", "", "select only this setting")
	kv.BindName(cmd, "key")
	kv.CompleteFlag(cmd, "key", keyNames(f))
	command.MarkReading(cmd)
	command.MarkPerNode(cmd)
	command.MarkHTTP(cmd, "app", "key")
	return cmd
}

func configShow(ctx context.Context, f *command.Factory, o configOptions) error {
	req := &pb.ShowSettingsRequest{App: o.app}
	if o.key != "" {
		req.Keys = []string{o.key}
	}
	resp, err := command.Ask(ctx, f, pb.NewSettingServiceClient, pb.SettingServiceClient.ShowSettings, req)
	if err != nil {
		return err
	}
	columns := []string{"Config", "Env", "Node", "Global", "Origin"}
	if f.All { // the usual column Node has the values here
		columns = slices.Insert(columns, 0, "node")
	}
	t := f.Table(columns...)
	for _, n := range resp.GetNodes() {
		for _, s := range n.GetSettings() {
			row := []any{s.GetKey(), nil, nil, nil, s.GetPlace()}
			row[column(s.GetOrigin())] = s.GetValue()
			if f.All {
				row = slices.Insert(row, 0, any(n.GetNode()))
			}
			if err := t.Row(row...); err != nil {
				return err
			}
		}
	}
	return t.Close()
}

// column is that of the scope which decides about a value.
func column(o pb.SettingOrigin) int {
	switch o {
	case pb.SettingOrigin_SETTING_ORIGIN_SET:
		return 2
	case pb.SettingOrigin_SETTING_ORIGIN_SET_ALL:
		return 3
	default:
		return 1
	}
}

func newConfigReset(f *command.Factory) *cobra.Command {
	var o configOptions
	cmd := &cobra.Command{
		Use:   "reset",
		Short: "Undo changes made with \"set\"",
		Long: "Undoes changes made with \"set\", so that the values from the configuration file, the environment and\n" +
			"the command line apply again.\n\n" +
			"By default, the command resets only the per-node changes, not the cluster-wide changes. With\n" +
			"--global, the command resets the cluster-wide changes that were made with \"config set --persist\". With --all-nodes,\n" +
			"the command resets both the per-node changes and the cluster-wide changes on every node. With --all-nodes\n" +
			"--local, the command resets the per-node changes on every node and keeps the cluster-wide changes.",
		Example: "  mqadmin config reset app=vmq_server\n" +
			"  mqadmin config reset key=max_client_id_size --local\n" +
			"  mqadmin config reset --global",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.check(); err != nil {
				return err
			}
			if o.global && (o.local || o.node != "") {
				return command.Usage("--global applies to the whole cluster and cannot be used with --local or --node")
			}
			return configReset(cmd.Context(), f, o)
		},
	}
	kv.Bind(cmd,
		kv.Arg{Key: "app", Usage: "select the settings of the broker (vmq_server) or of one plugin", Value: &o.app, Complete: apps(f)},
		kv.Arg{Key: "key", Usage: "select only this setting", Value: &o.key, Bare: true, Complete: completeKeys(f)})
	fs := cmd.Flags()
	fs.BoolVar(&o.local, "local", false, "reset only changes made on individual nodes")
	fs.BoolVar(&o.global, "global", false, "reset only changes made with \"config set --persist\"")
	o.bind(f, cmd)
	command.MarkDestructive(cmd)
	command.MarkPerNode(cmd)
	command.MarkHTTP(cmd, "app", "global", "key", "local")
	return cmd
}

func configReset(ctx context.Context, f *command.Factory, o configOptions) error {
	if err := f.Confirm("Changes made with \"set\" will be undone. Continue?"); err != nil {
		return err
	}
	ctx, cancel := f.Context(ctx)
	defer cancel()
	conn, err := f.Conn(ctx)
	if err != nil {
		return err
	}
	all := o.all || o.global
	client := pb.NewSettingServiceClient(conn)
	resp, err := client.ResetSettings(ctx, &pb.ResetSettingsRequest{
		App: o.app, Key: o.key, Local: o.local, Global: o.global, Node: o.node, All: all,
	})
	if err != nil {
		return err
	}
	if !all && !o.local {
		noteShared(command.Unrecorded(ctx), f, client, o)
	}
	return changed(f, resp, all, command.Tense(f.DryRun, "reset", "would be reset"))
}

// noteShared names the selected settings that stay, because they were set on every member.
func noteShared(ctx context.Context, f *command.Factory, client pb.SettingServiceClient, o configOptions) {
	req := &pb.ShowSettingsRequest{App: o.app, Node: o.node}
	if o.key != "" {
		req.Keys = []string{o.key}
	}
	resp, _ := client.ShowSettings(ctx, req) // without an answer there is no remark
	for _, n := range resp.GetNodes() {
		for _, s := range n.GetSettings() {
			if s.GetOrigin() == pb.SettingOrigin_SETTING_ORIGIN_SET_ALL {
				f.Note("note: %s stays %q, because it was set for the whole cluster; to undo that, run: %s config reset key=%s --global",
					s.GetKey(), s.GetValue(), f.Name, s.GetKey())
			}
		}
	}
}
