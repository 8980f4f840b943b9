package cli

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

func flagNames(cmd *cobra.Command) []string {
	var names []string
	visit := func(f *pflag.Flag) { names = append(names, f.Name) }
	cmd.LocalFlags().VisitAll(visit)
	cmd.InheritedFlags().VisitAll(visit)
	return names
}

// help prints a command's help text. cobra's template would show keys as flags, and the placeholder of optional values.
func help(cmd *cobra.Command, out io.Writer) {
	w := bufio.NewWriter(out)
	page(cmd, w)
	_ = w.Flush() // there is no other place for the error
}

func page(cmd *cobra.Command, w io.Writer) {
	program := cmd.Root().Name()
	fmt.Fprintf(w, "%s\n", strings.TrimSpace(cmd.Long))
	if !cmd.Runnable() {
		return // a topic
	}
	fmt.Fprintf(w, "\nUsage:\n  %s\n", usageLine(cmd))
	if len(cmd.Aliases) > 0 {
		fmt.Fprintf(w, "\nAliases:\n"+
			"  %s\n", strings.Join(cmd.Aliases, ", "))
	}
	if cmd.Example != "" {
		fmt.Fprintf(w, "\nExamples:\n%s\n", strings.ReplaceAll(cmd.Example, "  mqadmin ", "  "+program+" "))
	}
	subcommands(w, cmd)
	section(w, "Keys", cmd.LocalFlags(), func(f *pflag.Flag) bool { return f.Annotations[kv.KeyFlag] != nil })
	section(w, "Fields", cmd.LocalFlags(), isField)
	section(w, "Flags", cmd.LocalNonPersistentFlags(), func(f *pflag.Flag) bool {
		return f.Annotations[kv.KeyFlag] == nil && !isField(f) && f.Name != "help"
	})
	if cmd.HasParent() {
		fmt.Fprintf(w, "\nFor global flags, such as --format and --timeout, see: %s --help\n", program)
		return
	}
	section(w, "Global flags", cmd.PersistentFlags(), func(f *pflag.Flag) bool { return f.Name != "help" })
}

// nouns returns the groups of commands in the top-level help. The group without names gets all remaining commands.
func nouns() []nounGroup {
	return []nounGroup{
		{"Commands for the cluster", []string{"cluster", "node", "metrics", "top", "events"}},
		{"Commands for clients and messages", []string{"session", "subscriptions", "routes", "retain", "trace", "queue", "losses"}},
		{"Commands for settings and plugins", nil},
		{"Commands for access control", []string{"api-key", "audit", "ban", "tls", "whoami"}},
		{"Commands for this program", []string{"completion", "context", "version"}},
		{"Commands compatible with emqttd_ctl", []string{"clients", "sessions", "status", "topics"}},
	}
}

type nounGroup struct {
	title string
	names []string
}

// groups prints the commands of the top-level help.
func groups(w io.Writer, commands [][2]string) {
	rest := slices.Clone(commands)
	for _, g := range nouns() {
		rest = slices.DeleteFunc(rest, func(c [2]string) bool { return slices.Contains(g.names, c[0]) })
	}
	width := widest(commands)
	for _, g := range nouns() {
		rows := rest
		if g.names != nil {
			rows = slices.DeleteFunc(slices.Clone(commands), func(c [2]string) bool { return !slices.Contains(g.names, c[0]) })
		}
		table(w, g.title, width, rows)
	}
}

func usageLine(cmd *cobra.Command) string {
	own := cmd.Use
	if cmd.HasAvailableSubCommands() {
		if own == cmd.Name() {
			return cmd.CommandPath() + " <command>"
		}
		return cmd.Parent().CommandPath() + " " + own + "\n  " + cmd.CommandPath() + " <command>"
	}
	if cmd.HasParent() {
		return cmd.Parent().CommandPath() + " " + cmd.Use
	}
	return cmd.Use
}

func isField(f *pflag.Flag) bool { return kv.IsOptional(f) && f.NoOptDefVal == kv.Column }

func subcommands(w io.Writer, cmd *cobra.Command) {
	var commands, topics [][2]string
	for _, c := range cmd.Commands() {
		switch {
		case c.IsAdditionalHelpTopicCommand():
			topics = append(topics, [2]string{c.Name(), c.Short})
		case c.IsAvailableCommand():
			commands = append(commands, [2]string{c.Name(), c.Short})
		}
	}
	if cmd.HasParent() {
		columns(w, "Commands", commands)
	} else {
		groups(w, commands)
	}
	columns(w, "Help topics", topics)
}

func section(w io.Writer, title string, flags *pflag.FlagSet, keep func(*pflag.Flag) bool) {
	var rows [][2]string
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden || !keep(f) {
			return
		}
		rows = append(rows, [2]string{flagSpelling(f), flagUsage(f)})
	})
	columns(w, title, rows)
}

func flagSpelling(f *pflag.Flag) string {
	if f.Annotations[kv.KeyFlag] != nil {
		return f.Name + "="
	}
	s := "--" + f.Name
	if f.Shorthand != "" {
		s = "-" + f.Shorthand + ", " + s
	}
	switch {
	case kv.IsOptional(f) && f.Value.Type() == "duration":
		s += "[=" + f.NoOptDefVal + "]"
	case isField(f), f.Value.Type() == "bool" && f.DefValue == "false":
	case f.Value.Type() == "bool":
		s += "={true|false}"
	default:
		s += " <" + valueName(f.Value.Type()) + ">"
	}
	return s
}

// valueName describes the value of a flag by its type.
func valueName(kind string) string {
	switch kind {
	case "int", "uint32":
		return "number"
	case "duration":
		return "time"
	case "stringSlice":
		return "a,b"
	case "stringArray":
		return "string"
	default:
		return kind
	}
}

func flagUsage(f *pflag.Flag) string {
	switch f.DefValue {
	case "", "false", "0", "0s", "[]":
		return f.Usage
	}
	return f.Usage + " (default " + f.DefValue + ")"
}

func columns(w io.Writer, title string, rows [][2]string) { table(w, title, widest(rows), rows) }

func widest(rows [][2]string) int {
	width := 0
	for _, r := range rows {
		width = max(width, len(r[0]))
	}
	return width
}

func table(w io.Writer, title string, width int, rows [][2]string) {
	if len(rows) == 0 {
		return
	}
	fmt.Fprintf(w, "\n%s:\n", title)
	for _, r := range rows {
		fmt.Fprintf(w, "  %-*s  %s\n", width, r[0], r[1])
	}
}
