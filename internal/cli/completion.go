package cli

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// noCompletion has, for each shell, the place in cobra's script before it evaluates the line, and
// the code that is inserted there: a line that would run a program gets no candidates. Such a line
// may contain a pasted client id, and fish passes words without the quotes of the user.
var noCompletion = map[string][2]string{
	"bash": {
		"    # Use eval to handle any environment variables and such\n",
		"    if [[ \"${args[*]}\" == *['`;&|<>()']* ]]; then\n        out='' directive=4\n        return\n    fi\n",
	},
	"zsh": {
		"    # Use eval to handle any environment variables and such\n",
		"    if [[ \"${words[2,-1]}\" == *['`;&|<>()']* ]]; then\n        return\n    fi\n",
	},
	"fish": {
		"    # Disable ActiveHelp which is not supported for fish shell\n",
		"    if string match -qr -- '[;&|<>()]' \"$args[2..-1]\"\n        printf ':4\\n'\n        return\n    end\n",
	},
	"powershell": {
		"    #call the command store the output in $out and redirect stderr and stdout to null\n",
		"    if ($Arguments -match '[;&|<>(){}]') {\n        return\n    }\n",
	},
}

// addCompletion adds cobra's completion command and patches its scripts. It inserts the guards of noCompletion, and
// stops zsh and fish from mistaking the end of client-id= for a flag.
func addCompletion(root *cobra.Command) {
	var script bytes.Buffer
	out := root.OutOrStdout()
	root.SetOut(&script) // the commands keep the writer that they were made with
	root.InitDefaultCompletionCmd()
	root.SetOut(out)
	cmd, _, _ := root.Find([]string{"completion"})
	for _, shell := range cmd.Commands() {
		shell.Example = "  " + root.Name() + " completion " + shell.Name()
		write := shell.RunE
		shell.RunE = func(cmd *cobra.Command, words []string) error {
			script.Reset()
			if err := write(cmd, words); err != nil {
				return err
			}
			guard := noCompletion[cmd.Name()]
			_, err := fmt.Fprint(out, strings.NewReplacer(guard[0], guard[1]+guard[0], "'-.*='", "'^-.*='").Replace(script.String()))
			return err
		}
	}
}
