package brokercmd

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// arrangeHelp makes the program's own help begin with its examples, and list the commands in the order in which a new user needs them.
func arrangeHelp(root *cobra.Command) {
	const setUp, run, other = "Set up a cluster:", "Run a node:", "Other commands:"
	for _, title := range []string{setUp, run, other} {
		root.AddGroup(&cobra.Group{ID: title, Title: title})
	}
	root.SetHelpCommandGroupID(other)
	for _, cmd := range root.Commands() {
		switch cmd.Name() {
		case "init", "deploy":
			cmd.GroupID = setUp
		case "console", "start", "stop", "restart", "reload", "ping", "getpid":
			cmd.GroupID = run
		default:
			cmd.GroupID = other
		}
	}
	writeHelp := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if cmd != root {
			writeHelp(cmd, args)
			return
		}
		summary, details, _ := strings.Cut(root.Long, "\n\n")
		examples := "Examples:\n" + root.Example + "\n\n"
		usage := strings.Replace(root.UsageString(), examples, "", 1)
		fmt.Fprintf(root.OutOrStdout(), "%s\n\n%s%s\n%s\n", summary, examples, usage, details)
	})
}

// fitHelp makes the help of all commands no wider than room. With 0 it may have any width.
func fitHelp(root *cobra.Command, room int) {
	writeHelp := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		var text strings.Builder
		out := cmd.OutOrStdout()
		cmd.SetOut(&text)
		writeHelp(cmd, args)
		cmd.SetOut(out)
		fmt.Fprint(out, output.Reflow(text.String(), room))
	})
}
