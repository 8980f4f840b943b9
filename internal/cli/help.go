package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// flagNames returns the flags that the help of a command shows.
func flagNames(cmd *cobra.Command) []string {
	var names []string
	visit := func(f *pflag.Flag) {
		if !f.Hidden {
			names = append(names, f.Name)
		}
	}
	cmd.LocalFlags().VisitAll(visit)
	cmd.InheritedFlags().VisitAll(visit)
	return names
}

// help prints a command's help text. cobra's template would show keys as flags, and the placeholder of optional values.
func help(cmd *cobra.Command, out io.Writer, room int) {
	var text strings.Builder
	page(cmd, &text)
	fmt.Fprint(out, output.Reflow(text.String(), room))
}

// measureHelpRoom also limits help that goes to a pipe, which is usually a pager. Only the generated references have no limit.
func measureHelpRoom(streams command.IO) int {
	if streams.Size == nil {
		return 0
	}
	return cmp.Or(streams.Room(true), output.DefaultRoom)
}

func page(cmd *cobra.Command, w io.Writer) {
	program := cmd.Root().Name()
	fmt.Fprintf(w, "%s\n", strings.TrimSpace(cmd.Long))
	switch {
	case !cmd.HasParent():
		printOverview(w, cmd)
		return
	case !cmd.Runnable(): // a topic
		switch cmd.Name() {
		case flagsTopic:
			section(w, "Global flags", cmd.Root().PersistentFlags(), func(*pflag.Flag) bool { return true })
		case manualTopic:
			listManualPages(w)
		}
		return
	}
	fmt.Fprintf(w, "\nUsage:\n  %s\n", usageLine(cmd))
	if len(cmd.Aliases) > 0 {
		fmt.Fprintf(w, "\nAliases:\n"+
			"  %s\n", strings.Join(cmd.Aliases, ", "))
	}
	printExamples(w, cmd)
	subcommands(w, cmd)
	section(w, "Keys", cmd.LocalFlags(), func(f *pflag.Flag) bool { return f.Annotations[kv.KeyFlag] != nil })
	section(w, "Fields", cmd.LocalFlags(), isField)
	section(w, "Flags", cmd.LocalNonPersistentFlags(), func(f *pflag.Flag) bool {
		return f.Annotations[kv.KeyFlag] == nil && !isField(f) && f.Name != "help"
	})
	fmt.Fprintf(w, "\nFor global flags, such as --format and --timeout, see: %s help flags\n", program)
}

func printExamples(w io.Writer, cmd *cobra.Command) {
	if cmd.Example != "" {
		fmt.Fprintf(w, "\nExamples:\n%s\n", strings.ReplaceAll(cmd.Example, "  mqadmin ", "  "+cmd.Root().Name()+" "))
	}
}

// grammar is the form of a command, after the program's name.
const grammar = "NOUN VERB [NAME] [key=value]... [flags]"

// printOverview prints the program's own help, which lists each task once.
func printOverview(w io.Writer, root *cobra.Command) {
	printExamples(w, root)
	fmt.Fprintf(w, "\nUsage:\n  %s %s\n", root.Name(), grammar)
	rows, width := map[string][][2]string{}, 0
	var topics []string
	for _, c := range root.Commands() {
		if c.IsAdditionalHelpTopicCommand() {
			topics = append(topics, c.Name())
			continue
		}
		rows[c.GroupID] = append(rows[c.GroupID], [2]string{nameInOverview(c), c.Short})
		width = max(width, len(nameInOverview(c)))
	}
	for _, g := range root.Groups() {
		if g.ID != compatSection {
			table(w, g.Title, width, rows[g.ID])
		}
	}
	fmt.Fprintf(w, "\nRun \"%s help NOUN\" for its verbs, such as show, inspect, add and delete.\n", root.Name())
	fmt.Fprintf(w, "Run \"%s help TOPIC\" for one of these topics: %s.\n", root.Name(), strings.Join(topics, ", "))
}

// nameInOverview returns the singular of a noun, unless its things are only ever seen together.
func nameInOverview(cmd *cobra.Command) string {
	if slices.Contains([]string{"events", "losses", "metrics"}, cmd.Name()) {
		return cmd.Name()
	}
	return command.Singular(cmd.Name())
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
	var commands [][2]string
	for _, c := range cmd.Commands() {
		if c.IsAvailableCommand() {
			commands = append(commands, [2]string{c.Name(), c.Short})
		}
	}
	columns(w, "Commands", commands)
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
		if f.Shorthand != "" {
			return "-" + f.Shorthand + ", " + f.Name + "="
		}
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
