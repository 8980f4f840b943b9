package brokercmd

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/cli/output"
)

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
