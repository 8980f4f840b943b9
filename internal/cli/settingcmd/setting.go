// Package settingcmd implements the commands that show, explain, change and reset settings.
package settingcmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

// New returns the command "config".
func New(f *command.Factory) *cobra.Command {
	return command.NewGroup("config", "Show, change, compare and reload settings",
		"A node takes its settings from the configuration file, the environment, the command line, and\n"+
			"\"config set\". vmq-admin's commands \"set\", \"show\" and \"describe\" work too.",
		"  mqadmin config show",
		command.Respell(newSet(f), "set", "config set"), command.Respell(newShow(f), "show", "config get"),
		command.Respell(newDescribe(f), "describe", "config describe"),
		newConfigShow(f), newConfigReset(f), newConfigDiff(f), newConfigReload(f))
}

// NewVerbs returns vmq-admin's commands "set", "show" and "describe".
func NewVerbs(f *command.Factory) []*cobra.Command {
	return []*cobra.Command{newSet(f), newShow(f), newDescribe(f)}
}

// scope has the flags that select the members.
type scope struct {
	node string
	all  bool
}

func (s *scope) bind(f *command.Factory, cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.StringVarP(&s.node, "node", "n", "", "apply the command to this node instead of the connected one")
	fs.BoolVarP(&s.all, "all", "a", false, "the same as --all-nodes")
	kv.CompleteFlag(cmd, "node", command.Complete(f.NodeNames()))
}

func (s *scope) check() error {
	if s.node != "" && s.all {
		return command.Usage("--all-nodes and --node cannot be used together")
	}
	return nil
}

// known asks the broker for its settings, for completion.
func known(ctx context.Context, f *command.Factory) []*pb.Setting {
	resp := command.Peek(ctx, f, pb.NewSettingServiceClient, pb.SettingServiceClient.ShowSettings, &pb.ShowSettingsRequest{})
	if len(resp.GetNodes()) == 0 {
		return nil
	}
	return resp.GetNodes()[0].GetSettings()
}

// keyNames completes names of settings that were not typed yet.
func keyNames(f *command.Factory) cobra.CompletionFunc {
	return func(cmd *cobra.Command, words []string, _ string) ([]string, cobra.ShellCompDirective) {
		var out []string
		for _, s := range known(cmd.Context(), f) {
			if !slices.Contains(words, s.GetKey()) {
				out = append(out, s.GetKey())
			}
		}
		return kv.Candidates(out), cobra.ShellCompDirectiveNoFileComp
	}
}

// changeWords completes the names of settings that can be changed, and the words that a setting
// accepts.
func changeWords(f *command.Factory) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		key, _, hasValue := strings.Cut(typed, "=")
		var out []string
		for _, s := range known(cmd.Context(), f) {
			switch {
			case !s.GetRuntime():
			case !hasValue:
				out = append(out, s.GetKey()+"=\tis "+s.GetValue())
			case s.GetKey() == key:
				for _, w := range s.GetWords() {
					out = append(out, key+"="+w)
				}
			}
		}
		d := cobra.ShellCompDirectiveNoFileComp
		if !hasValue {
			d |= cobra.ShellCompDirectiveNoSpace
		}
		return kv.Candidates(out), d
	}
}

// someKeys is the Args of commands that take names of settings.
func someKeys(cmd *cobra.Command, words []string) error {
	if len(words) == 0 {
		return &kv.Error{Message: "no setting was given", Hint: fmt.Sprintf("give the name of a setting, for example: mqadmin %s max_client_id_size", cmd.Name())}
	}
	for i, w := range words {
		key, _, hasValue := strings.Cut(w, "=")
		switch {
		case hasValue: // which may be a secret
			return &kv.Error{
				Message: key + ": this command takes only the name of a setting, without a value", Hint: "to change the setting, run: mqadmin set " + key + "=…",
			}
		case slices.Contains(words[:i], w):
			return &kv.Error{Message: w + " is given twice"}
		}
	}
	return nil
}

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
