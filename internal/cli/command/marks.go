package command

import (
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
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

// overHTTP marks the commands and flags that the broker's HTTP API may use.
const overHTTP = "mqadmin_http"

// MarkHTTP makes a command available in the broker's HTTP API, with the given keys and flags, which it must already have.
// Its other flags are refused there, except for the columns of a list and the flags that many commands share.
//
// Such a command runs inside the broker, with its files and its place in the network. So mark a command or flag only if it
// does nothing but call the admin API, which checks the role and writes the audit log.
func MarkHTTP(cmd *cobra.Command, flags ...string) {
	mark(overHTTP, "true", []*cobra.Command{cmd})
	for _, name := range flags {
		kv.Annotate(cmd.Flags().Lookup(name), overHTTP, "true")
	}
}

// IsAllowedOverHTTP reports whether a command was marked by MarkHTTP.
func IsAllowedOverHTTP(cmd *cobra.Command) bool { return cmd.Annotations[overHTTP] != "" }

// IsFlagAllowedOverHTTP reports whether the HTTP API may use a flag of an allowed command.
func IsFlagAllowedOverHTTP(flag *pflag.Flag) bool {
	const shared = "all all-nodes dry-run format help limit must-change no-limit node order-by page-token timeout wide yes"
	return flag.Annotations[overHTTP] != nil || flag.NoOptDefVal == kv.Column || slices.Contains(strings.Fields(shared), flag.Name)
}

// CheckFlags refuses the slips that pflag accepts silently: a flag that is repeated with another value, and a flag whose value
// is an unset shell variable. words are the normalized arguments of cmd. It leaves all other mistakes to cobra.
func CheckFlags(cmd *cobra.Command, words []string) (mistake error) {
	if IsGroup(cmd) {
		return nil
	}
	all := pflag.NewFlagSet(cmd.Name(), pflag.ContinueOnError)
	all.SetOutput(io.Discard)
	all.AddFlagSet(cmd.Flags())
	all.AddFlagSet(cmd.InheritedFlags())
	seen := map[string]string{}
	_ = all.ParseAll(words, func(flag *pflag.Flag, value string) error { // sets no value
		previous, isRepeated := seen[flag.Name]
		seen[flag.Name] = value
		switch other, isLikeFlag := strings.CutPrefix(value, "--"); {
		case isLikeFlag && all.Lookup(other) != nil && hasTarget(cmd) && slices.Contains(words, value):
			mistake = Usage("--%s needs a value, but is followed by %s", flag.Name, value)
		case flag.Annotations[kv.KeyFlag] != nil: // a key refuses empty and repeated values itself
		case value == "" && hasTarget(cmd) && isSelector(cmd, flag):
			mistake = Usage("--%s has an empty value", flag.Name)
		case isRepeated && value != previous && !isRepeatable(cmd, flag):
			mistake = Usage("--%s is given twice, with different values", flag.Name)
		}
		return mistake
	})
	return mistake
}

// hasTarget reports whether a command changes something, or decides whether a node may be changed.
func hasTarget(cmd *cobra.Command) bool {
	return cmd.Annotations[changing] != "" || cmd.Annotations[oneNode] != ""
}

// isSelector reports whether a flag chooses the things that a command acts on. --mountpoint is not listed, because the empty
// string is the name of the default mountpoint.
func isSelector(cmd *cobra.Command, flag *pflag.Flag) bool {
	if isGlobal(cmd, flag) {
		return slices.Contains([]string{"socket", "address", "context"}, flag.Name)
	}
	return slices.Contains([]string{"node", "key", "name", "topic", "file", "only", "clients", "offline-for", "filter-client-ids"}, flag.Name)
}

// isRepeatable reports whether the values of a flag are combined, or whether a later one may override that of a shell alias.
func isRepeatable(cmd *cobra.Command, flag *pflag.Flag) bool {
	_, isList := flag.Value.(pflag.SliceValue)
	return isList || flag.NoOptDefVal == kv.Column || slices.Contains([]string{"format", "color", "timeout", "limit"}, flag.Name) ||
		isGlobal(cmd, flag) && !hasTarget(cmd)
}

func isGlobal(cmd *cobra.Command, flag *pflag.Flag) bool {
	return cmd.Root().PersistentFlags().Lookup(flag.Name) == flag
}

// Times is a flag that vmq-admin defines as a number of seconds or milliseconds. It also accepts a duration such as
// 30s.
type Times struct {
	n    *int
	unit time.Duration
}

var _ pflag.Value = Times{}

// InSeconds converts to whole seconds in n, whose value is the default.
func InSeconds(n *int) Times { return Times{n, time.Second} }

// InMilliseconds converts to milliseconds in n, whose value is the default.
func InMilliseconds(n *int) Times { return Times{n, time.Millisecond} }

func (t Times) String() string {
	if t.n == nil { // pflag asks a zero value
		return "0"
	}
	return strconv.Itoa(*t.n)
}

// Type implements pflag.Value: help shows it.
func (t Times) Type() string {
	if t.unit == time.Millisecond {
		return "milliseconds"
	}
	return "seconds"
}

// Set implements pflag.Value.
func (t Times) Set(s string) error {
	if n, err := strconv.Atoi(s); err == nil {
		*t.n = n
		return nil
	}
	d, err := human.ParseDuration(s)
	if err != nil || d%t.unit != 0 {
		return errors.New("expected " + t.Type() + ", or a duration such as 30s")
	}
	*t.n = int(d / t.unit)
	return nil
}
