package settingcmd

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
)

type showOptions struct {
	scope
	keys []string
}

func newShow(f *command.Factory) *cobra.Command {
	var o showOptions
	cmd := &cobra.Command{
		Use:   "show <key>... [flags]",
		Short: "Print values of settings and where they come from",
		Long: "Prints one row per node, with a column for each setting. The KEY.origin columns show where each\n" +
			"value comes from: the default, a file and line, the environment, the command line, or the \"set\"\n" +
			"command. Secrets are hidden.",
		Example: "  mqadmin show max_client_id_size allow_anonymous\n" +
			"  mqadmin show max_client_id_size --all-nodes --format json",
		DisableFlagsInUseLine: true,
		Args:                  someKeys,
		ValidArgsFunction:     keyNames(f),
		RunE: func(cmd *cobra.Command, words []string) error {
			o.keys = words
			if err := o.check(); err != nil {
				return err
			}
			return show(cmd.Context(), f, o)
		},
	}
	o.bind(f, cmd)
	command.MarkReading(cmd)
	command.MarkPerNode(cmd)
	command.MarkHTTP(cmd)
	return cmd
}

func show(ctx context.Context, f *command.Factory, o showOptions) error {
	resp, err := command.Ask(ctx, f, pb.NewSettingServiceClient, pb.SettingServiceClient.ShowSettings,
		&pb.ShowSettingsRequest{Keys: o.keys, Node: o.node, All: o.all})
	if err != nil {
		return err
	}
	columns := append([]string{"node"}, o.keys...)
	for _, key := range o.keys {
		columns = append(columns, key+".origin")
	}
	t := f.Table(columns...)
	for _, n := range resp.GetNodes() {
		if n.GetError() != "" {
			continue
		}
		row := []any{n.GetNode()}
		for _, s := range n.GetSettings() {
			row = append(row, s.GetValue())
		}
		for _, s := range n.GetSettings() {
			row = append(row, s.GetPlace())
		}
		if err := t.Row(row...); err != nil {
			return err
		}
	}
	if err := t.Close(); err != nil {
		return err
	}
	return command.PartialFailures(resp.GetFailures())
}

func newDescribe(f *command.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "describe <key>...",
		Short: "Explain settings",
		Long: "Shows the purpose of a setting, its valid values and its default. The command also shows the current\n" +
			"value, where that value comes from, and when a change to the setting takes effect.",
		Example: "  mqadmin describe max_client_id_size\n" +
			"  mqadmin describe retry_interval allow_anonymous",
		DisableFlagsInUseLine: true,
		Args:                  someKeys,
		ValidArgsFunction:     keyNames(f),
		RunE: func(cmd *cobra.Command, words []string) error {
			return describe(cmd.Context(), f, words)
		},
	}
	command.MarkPerNode(cmd)
	command.MarkReading(cmd)
	command.MarkHTTP(cmd)
	return cmd
}

func describe(ctx context.Context, f *command.Factory, keys []string) error {
	resp, err := command.Ask(ctx, f, pb.NewSettingServiceClient, pb.SettingServiceClient.DescribeSettings, &pb.DescribeSettingsRequest{Keys: keys})
	if err != nil {
		return err
	}
	var lines []string
	for i, s := range resp.GetSettings() {
		if i > 0 {
			lines = append(lines, "")
		}
		lines = append(lines, strings.Split(strings.TrimRight(s.GetText(), "\n"), "\n")...)
	}
	return f.Text(lines...)
}
