package settingcmd

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/human"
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

func newConfigDiff(f *command.Factory) *cobra.Command {
	req := &pb.DiffConfigRequest{}
	cmd := &cobra.Command{
		Use:   "diff",
		Short: "Compare the settings between nodes and with their files",
		Long: "Lists the settings that differ between nodes, and the settings that differ from a node's\n" +
			"configuration file. If a setting differs from the configuration file, the column \"needs\" shows how\n" +
			"to apply the value in the file: \"config reload\", a restart, or \"config reset\". The command exits\n" +
			"with code 8 if there are differences. A cluster-wide setting from \"apply\" or \"config set --persist\" is listed\n" +
			"with \"reset --global\", but does not count as a difference.\n\n" +
			"Secrets are not compared between nodes. To also compare node names, zones, listener addresses, paths\n" +
			"and default values, add --node-specific.",
		Example: "  mqadmin config diff",
		Args:    kv.NoWords,
		RunE:    func(cmd *cobra.Command, _ []string) error { return diffConfig(cmd.Context(), f, req) },
	}
	cmd.Flags().BoolVar(&req.IncludeNodeSpecific, "node-specific", false, "also compare the settings that normally differ between nodes")
	command.MarkHTTP(cmd, "node-specific")
	return cmd
}

func diffConfig(ctx context.Context, f *command.Factory, req *pb.DiffConfigRequest) error {
	resp, err := command.Ask(ctx, f, pb.NewConfigServiceClient, pb.ConfigServiceClient.DiffConfig, req)
	if err != nil {
		return err
	}
	t, keys := f.Table("setting", "differs_from", "node", "value", "file_value", "needs"), map[string]bool{}
	for _, v := range resp.GetBetweenNodes() {
		keys[v.GetKey()] = true
		if err := t.Row(v.GetKey(), "nodes", v.GetNode(), v.GetValue(), nil, nil); err != nil {
			return err
		}
	}
	for _, d := range resp.GetAgainstFile() {
		if d.GetNeeds() != "reset --global" { // a cluster-wide setting is meant to override the files
			keys[d.GetKey()] = true
		}
		if err := t.Row(d.GetKey(), "file", d.GetNode(), d.GetValue(), d.GetFileValue(), d.GetNeeds()); err != nil {
			return err
		}
	}
	if err := f.CloseTable(t, "no differences were found"); err != nil {
		return err
	}
	if err := command.PartialFailures(resp.GetFailures()); err != nil || len(keys) == 0 {
		return err
	}
	return command.CheckFailed(human.CountAs(len(keys), "setting differs", "settings differ"))
}

func newConfigReload(f *command.Factory) *cobra.Command {
	req := &pb.ReloadConfigRequest{}
	cmd := &cobra.Command{
		Use:   "reload",
		Short: "Apply a node's configuration file without a restart",
		Long: "Makes a node reload its configuration file, certificates, password files and ACL files. If the\n" +
			"configuration file has a mistake, the command reports it and nothing changes. The command warns you\n" +
			"if a changed setting needs a restart. Values changed with \"set\" stay in effect.",
		Example: "  mqadmin config reload --dry-run\n  mqadmin config reload --all-nodes",
		Args:    kv.NoWords,
		RunE:    func(cmd *cobra.Command, _ []string) error { return reloadConfig(cmd.Context(), f, req) },
	}
	command.MarkChanging(cmd)
	command.MarkPerNode(cmd)
	command.MarkHTTP(cmd)
	return cmd
}

func reloadConfig(ctx context.Context, f *command.Factory, req *pb.ReloadConfigRequest) error {
	resp, err := command.Ask(ctx, f, pb.NewConfigServiceClient, pb.ConfigServiceClient.ReloadConfig, req)
	if err != nil {
		return err
	}
	f.SetChanged(len(resp.GetApplied()) > 0)
	restarts := 0
	for _, d := range resp.GetPending() {
		switch d.GetNeeds() {
		case "restart":
			restarts++
			f.Note("warning: %s must be restarted to apply %s = %s", d.GetNode(), d.GetKey(), d.GetFileValue())
		case "cookie rotate":
			f.Note("warning: to apply %s, change it on all nodes and run: %s cookie rotate", d.GetKey(), f.Name)
		}
	}
	text := command.Tense(f.DryRun, "No setting changed", "No setting would change")
	var applied []string
	for _, d := range resp.GetApplied() {
		applied = append(applied, d.GetKey()+" = "+d.GetFileValue())
	}
	if len(applied) > 0 {
		text = command.Tense(f.DryRun, "Changed ", "Would change ") + human.Count(len(applied), "setting") + ": " + strings.Join(applied, ", ")
	}
	if resp.GetFileError() == "" {
		text = command.Tense(f.DryRun, "Reloaded", "Would reload") + " the certificates, password files and ACL files. " + text
	}
	err = f.Summary(text, command.Figure{Name: "changed", Value: len(resp.GetApplied())}, command.Figure{Name: "need_restart", Value: restarts},
		command.Figure{Name: "dry_run", Value: f.DryRun})
	if err == nil && resp.GetFileError() != "" {
		return command.Partial("some files could not be reloaded, so their previous contents stay in use: %s", resp.GetFileError())
	}
	return err
}
