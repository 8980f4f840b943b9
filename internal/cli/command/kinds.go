package command

import (
	"strings"

	"github.com/spf13/cobra"
)

// Annotations of commands, which the root turns into flags and checks.
const (
	// Destructive marks a command that disconnects or deletes something.
	Destructive = "mqadmin_destructive"
	// changing marks a command that changes something and gets --dry-run.
	changing = "mqadmin_changing"
	// perNode marks a command that applies to one node and gets --all-nodes.
	perNode = "mqadmin_per_node"
	// oneNode marks a command that acts on the connected node and is not marked perNode.
	oneNode = "mqadmin_one_node"
	// anyOneNode marks a command for which any one node will do, and which cannot run on all nodes.
	anyOneNode = "mqadmin_any_one_node"
	// nodeFilter marks a command that covers the cluster unless --node limits it.
	nodeFilter = "mqadmin_node_filter"
	// offline marks a command that needs no broker.
	offline = "mqadmin_offline"
	// reading marks a read-only command, which gets --watch.
	reading = "mqadmin_reading"
	// group marks a command that only has subcommands.
	group = "mqadmin_group"
	// wide lists the columns that the human format shows only with --wide.
	wide = "mqadmin_wide"
	// minor lists the columns that a narrow terminal omits first.
	minor = "mqadmin_minor"
	// moreFormats lists formats that only this command has.
	moreFormats = "mqadmin_formats"
)

// MarkChanging marks commands that change something. They get --dry-run, which applies to every request that they send.
func MarkChanging(cmds ...*cobra.Command) { mark(changing, "true", cmds) }

// MarkDestructive marks commands that end or delete something. It includes MarkChanging.
func MarkDestructive(cmds ...*cobra.Command) {
	MarkChanging(cmds...)
	mark(Destructive, "true", cmds)
}

// MarkPerNode marks commands that apply to one node. They get --all-nodes and its older name --all, which merge the results of
// all nodes. A command that defines --all itself must also merge the results itself.
func MarkPerNode(cmds ...*cobra.Command) { mark(perNode, "true", cmds) }

// dataNodesOnly is the value of the mark perNode for MarkPerDataNode.
const dataNodesOnly = "data"

// MarkPerDataNode is MarkPerNode for commands about clients or plugins. With --all-nodes they skip the witnesses.
func MarkPerDataNode(cmds ...*cobra.Command) { mark(perNode, dataNodesOnly, cmds) }

// MarkOneNode marks commands that act on the connected node. With several addresses they require --node, so that
// they never fail over to a different node. Commands marked by MarkPerNode and not by MarkReading do the same.
func MarkOneNode(cmds ...*cobra.Command) { mark(oneNode, "true", cmds) }

// MarkAnyOneNode marks commands for which any one node will do, and which cannot run on all nodes. Unlike MarkOneNode, it allows a failover.
func MarkAnyOneNode(cmds ...*cobra.Command) { mark(anyOneNode, "true", cmds) }

// MarkNodeFilter marks changing commands that cover the cluster, and that limit themselves to f.Node if it is set.
func MarkNodeFilter(cmds ...*cobra.Command) { mark(nodeFilter, "true", cmds) }

// MarkOffline marks commands that need no broker. They do not get --node.
func MarkOffline(cmds ...*cobra.Command) { mark(offline, "true", cmds) }

// MarkReading marks read-only commands that terminate. They get --watch.
func MarkReading(cmds ...*cobra.Command) { mark(reading, "true", cmds) }

// MarkWide adds --wide to a command. Without that flag, the human format hides the given columns.
func MarkWide(cmd *cobra.Command, columns ...string) {
	mark(wide, strings.Join(columns, ","), []*cobra.Command{cmd})
}

// MarkMinor names the columns that a narrow terminal omits first, the least important first. Without it, they go from the right.
func MarkMinor(cmd *cobra.Command, columns ...string) {
	mark(minor, strings.Join(columns, ","), []*cobra.Command{cmd})
}

// MoreFormats adds formats to one command.
func MoreFormats(cmd *cobra.Command, formats ...string) {
	mark(moreFormats, strings.Join(formats, " "), []*cobra.Command{cmd})
}

// Formats returns the formats that only cmd has.
func Formats(cmd *cobra.Command) []string { return strings.Fields(cmd.Annotations[moreFormats]) }

// IsGroup reports whether a command only has subcommands.
func IsGroup(cmd *cobra.Command) bool { return cmd.Annotations[group] != "" }

// IsForOneNode reports whether a command works on one node at a time.
func IsForOneNode(cmd *cobra.Command) bool {
	return cmd.Annotations[oneNode] != "" || cmd.Annotations[anyOneNode] != ""
}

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
