package settingcmd

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

type setOptions struct {
	scope
	changes []*pb.SettingChange
}

func newSet(f *command.Factory) *cobra.Command {
	var o setOptions
	cmd := &cobra.Command{
		Use:   "set key=<value>... [flags]",
		Short: "Change settings of a running broker",
		Long: "Changes settings without a restart. The values must follow the same rules as values in the\n" +
			"configuration file. If any value is invalid, no setting is changed. Settings that require a restart\n" +
			"are rejected. A note tells you when a change applies only to new connections.\n\n" +
			"By default, a change applies to one node and lasts until that node stops. To make a change\n" +
			"permanent, also edit the configuration file.\n\n" +
			"With --persist, the change applies to all nodes and is stored in the cluster. It survives restarts,\n" +
			"and also reaches nodes that are down now or that join later. The stored value overrides the\n" +
			"configuration file until you run \"config reset --global\". Here, --all-nodes does the same.",
		Example: "  mqadmin set max_client_id_size=50\n" +
			"  mqadmin set allow_anonymous=off max_message_rate=100 --persist\n" +
			"  mqadmin set log.console.level=debug -n VerneMQ@192.168.100.124",
		DisableFlagsInUseLine: true,
		Args:                  func(_ *cobra.Command, words []string) (err error) { o.changes, err = parse(words); return err },
		ValidArgsFunction:     changeWords(f),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.all && o.node != "" && cmd.Flags().Changed("persist") {
				return command.Usage("--persist applies to all nodes and cannot be used with --node")
			}
			if err := o.check(); err != nil {
				return err
			}
			return set(cmd.Context(), f, o)
		},
	}
	o.bind(f, cmd)
	cmd.Flags().BoolVar(&o.all, "persist", false, "store the change in the cluster, for all nodes")
	command.MarkDestructive(cmd)
	command.MarkPerNode(cmd)
	command.MarkHTTP(cmd, "persist")
	return cmd
}

// bridgeAddress matches the settings for which an empty value has a meaning: it removes the bridge.
var bridgeAddress = regexp.MustCompile(`^vmq_bridge\.(tcp|ssl)\.[^.]+$`)

// parse reads key=value words.
func parse(words []string) ([]*pb.SettingChange, error) {
	if len(words) == 0 {
		return nil, &kv.Error{Message: "no setting was given", Hint: "give a setting and its value, for example: mqadmin set max_client_id_size=50"}
	}
	var out []*pb.SettingChange
	seen := map[string]bool{}
	for _, w := range words {
		key, value, ok := strings.Cut(w, "=")
		switch {
		case !ok:
			return nil, &kv.Error{Message: fmt.Sprintf("%q has no value", w), Hint: "write key=value; to see the current value, run: mqadmin show " + w}
		case key == "":
			return nil, &kv.Error{Message: fmt.Sprintf("%q has no setting name before the =", w)}
		case value == "" && !bridgeAddress.MatchString(key):
			return nil, &kv.Error{Message: key + " has an empty value", Hint: "to restore the value from the configuration file, run: mqadmin config reset key=" + key}
		case seen[key]:
			return nil, &kv.Error{Message: key + " is given twice"}
		}
		seen[key] = true
		out = append(out, &pb.SettingChange{Key: key, Value: value})
	}
	return out, nil
}

func set(ctx context.Context, f *command.Factory, o setOptions) error {
	if o.all {
		if err := f.Confirm(fmt.Sprintf("%d settings will change on every node. Continue?", len(o.changes))); err != nil {
			return err
		}
	}
	resp, err := command.Ask(ctx, f, pb.NewSettingServiceClient, pb.SettingServiceClient.SetSettings, &pb.SetSettingsRequest{
		Changes: o.changes, Node: o.node, All: o.all,
	})
	if err != nil {
		return err
	}
	return changed(f, resp, o.all, command.Tense(f.DryRun, "set", "would be set"))
}

// changeResponse is the response of SetSettings or ResetSettings.
type changeResponse interface {
	GetNodes() []*pb.NodeSettingsChanged
	GetFailures() []*pb.NodeFailure
}

// changed prints the results of changed settings: a sentence for each, as vmq-admin does, or for
// several members a table.
func changed(f *command.Factory, resp changeResponse, all bool, verb string) error {
	nodes := resp.GetNodes()
	notes(f, nodes)
	f.NoteChanges(command.Counts{"settings_changed": countChanged(nodes)})
	if !all {
		var lines []string
		for _, n := range nodes {
			for _, c := range n.GetChanges() {
				lines = append(lines, sentence(c, verb))
			}
		}
		if lines == nil {
			return f.Done("nothing was set")
		}
		return f.Text(lines...)
	}
	t := f.Table("Node", "Node Down/Unreachable", "Result")
	for _, n := range nodes {
		result := n.GetError()
		if result == "" {
			var lines []string
			for _, c := range n.GetChanges() {
				lines = append(lines, sentence(c, verb))
			}
			result = strings.Join(lines, "; ")
		}
		if err := t.Row(n.GetNode(), n.GetUnreachable(), result); err != nil {
			return err
		}
	}
	if err := t.Close(); err != nil {
		return err
	}
	return command.PartialFailures(resp.GetFailures())
}

// countChanged returns the number of settings that have changed on at least one node.
func countChanged(nodes []*pb.NodeSettingsChanged) uint64 {
	keys := map[string]bool{}
	for _, n := range nodes {
		for _, c := range n.GetChanges() {
			if !c.GetUnchanged() {
				keys[c.GetKey()] = true
			}
		}
	}
	return uint64(len(keys))
}

func sentence(c *pb.SettingChanged, verb string) string {
	return fmt.Sprintf("%s %s to %q", c.GetKey(), verb, c.GetValue())
}

// notes prints the limits of a change, once for each setting.
func notes(f *command.Factory, nodes []*pb.NodeSettingsChanged) {
	noted := map[string]bool{}
	for _, n := range nodes {
		for _, c := range n.GetChanges() {
			if !noted[c.GetKey()] && c.GetCaution() != "" {
				f.Note("warning: %s", c.GetCaution())
			}
			switch {
			case noted[c.GetKey()]:
			case c.GetWarning() != "":
				f.Note("warning: %s has no effect: %s", c.GetKey(), c.GetWarning())
			case c.GetNewConnectionsOnly() && c.GetFormer() != c.GetValue():
				f.Note("note: %s applies to new connections; existing connections keep the value %q", c.GetKey(), c.GetFormer())
			}
			noted[c.GetKey()] = true
		}
	}
}
