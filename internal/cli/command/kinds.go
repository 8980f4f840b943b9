package command

import (
	"strings"

	"github.com/spf13/cobra"
)

// Annotations of commands, which the root turns into flags and checks.
const (
	// Destructive: it ends or deletes something.
	Destructive = "mqadmin_destructive"
	// perNode: its answer is one member's, so that --all makes sense.
	perNode = "mqadmin_per_node"
	// oneNode: it acts on the connected node, and has no --all that runs it on each node.
	oneNode = "mqadmin_one_node"
	// offline: it asks no broker.
	offline = "mqadmin_offline"
	// reading: it changes nothing, so that --watch makes sense.
	reading = "mqadmin_reading"
	// group: it only has subcommands.
	group = "mqadmin_group"
	// wide lists the columns that people see with --wide only.
	wide = "mqadmin_wide"
	// moreFormats lists formats that only this command has.
	moreFormats = "mqadmin_formats"
)

// MarkDestructive marks commands that end or delete something.
func MarkDestructive(cmds ...*cobra.Command) { mark(Destructive, "true", cmds) }

// MarkPerNode marks commands whose answer is that of one member. They get --all, which merges the
// answers of all members.
func MarkPerNode(cmds ...*cobra.Command) { mark(perNode, "true", cmds) }

// MarkOneNode marks commands that act on the connected node. With several addresses they require --node, so that
// they never fail over to a different node. Commands marked by MarkPerNode and not by MarkReading do the same.
func MarkOneNode(cmds ...*cobra.Command) { mark(oneNode, "true", cmds) }

// MarkOffline marks commands that ask no broker. They get no --node.
func MarkOffline(cmds ...*cobra.Command) { mark(offline, "true", cmds) }

// MarkReading marks commands that change nothing and end. They get --watch.
func MarkReading(cmds ...*cobra.Command) { mark(reading, "true", cmds) }

// MarkWide names columns of a table that is too wide for most terminals: people
// see them with --wide, which the command gets. Programs always have all.
func MarkWide(cmd *cobra.Command, columns ...string) {
	mark(wide, strings.Join(columns, ","), []*cobra.Command{cmd})
}

// MoreFormats adds formats to one command.
func MoreFormats(cmd *cobra.Command, formats ...string) {
	mark(moreFormats, strings.Join(formats, " "), []*cobra.Command{cmd})
}

// Formats returns the formats that only cmd has.
func Formats(cmd *cobra.Command) []string { return strings.Fields(cmd.Annotations[moreFormats]) }

// IsGroup reports whether a command only has subcommands.
func IsGroup(cmd *cobra.Command) bool { return cmd.Annotations[group] != "" }

// AsksBroker reports whether a command does something and needs a broker for it.
func AsksBroker(cmd *cobra.Command) bool {
	return cmd.Runnable() && cmd.Annotations[group] == "" && cmd.Annotations[offline] == "" && cmd.Name() != "help"
}

func mark(key, value string, cmds []*cobra.Command) {
	for _, cmd := range cmds {
		if cmd.Annotations == nil {
			cmd.Annotations = map[string]string{}
		}
		cmd.Annotations[key] = value
	}
}
