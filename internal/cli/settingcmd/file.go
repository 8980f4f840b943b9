package settingcmd

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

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
