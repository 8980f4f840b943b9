package cli

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/cli/accesscmd"
	"github.com/mqadmin/mqadmin/internal/cli/backupcmd"
	"github.com/mqadmin/mqadmin/internal/cli/benchcmd"
	"github.com/mqadmin/mqadmin/internal/cli/clustercmd"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/doctorcmd"
	"github.com/mqadmin/mqadmin/internal/cli/groupcmd"
	"github.com/mqadmin/mqadmin/internal/cli/legacycmd"
	"github.com/mqadmin/mqadmin/internal/cli/listenercmd"
	"github.com/mqadmin/mqadmin/internal/cli/messagecmd"
	"github.com/mqadmin/mqadmin/internal/cli/migratecmd"
	"github.com/mqadmin/mqadmin/internal/cli/observecmd"
	"github.com/mqadmin/mqadmin/internal/cli/plugincmd"
	"github.com/mqadmin/mqadmin/internal/cli/sessioncmd"
	"github.com/mqadmin/mqadmin/internal/cli/settingcmd"
	"github.com/mqadmin/mqadmin/internal/cli/sinkcmd"
	"github.com/mqadmin/mqadmin/internal/cli/usercmd"
)

// Sections of the help that other code refers to.
const (
	programSection = "This program"
	// manifestSection has the short forms of three verbs of cluster, which users look for by name.
	manifestSection = "Configuration as a file"
	// compatSection has the commands that only "help compat" lists, because a noun has the same task.
	compatSection = "Other spellings"
)

// addCommands adds the commands at the top of the tree, in the sections of the help.
func addCommands(f *command.Factory, root *cobra.Command) {
	add := func(section string, cmds ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: section, Title: section})
		for _, cmd := range cmds {
			cmd.GroupID = section
		}
		root.AddCommand(cmds...)
	}
	add("Cluster", newCluster(f), clustercmd.NewNode(f), backupcmd.New(f), migratecmd.New(f))
	add("Clients and messages", sessioncmd.New(f), legacycmd.NewSubscriptions(f), sessioncmd.NewQueue(f), messagecmd.NewRetain(f), legacycmd.NewRoutes(f),
		groupcmd.New(f), groupcmd.NewJob(f), groupcmd.NewDeadLetter(f), groupcmd.NewDelayed(f), sinkcmd.New(f), messagecmd.NewPub(f), messagecmd.NewSub(f))
	access := append(usercmd.New(f), accesscmd.NewBan(f), accesscmd.NewAPIKey(f), accesscmd.NewTLS(f), accesscmd.NewCookie(f),
		accesscmd.NewAudit(f), accesscmd.NewWhoami(f))
	add("Access", append(access, accesscmd.NewLogins(f)...)...)
	add("Diagnosis", doctorcmd.New(f), accesscmd.NewConsole(f), observecmd.NewTop(f), observecmd.NewEvents(f), observecmd.NewLosses(f),
		observecmd.NewUnmatched(f), observecmd.NewMetrics(f), observecmd.NewTrace(f), observecmd.NewLog(f), benchcmd.New(f))
	add("Settings", settingcmd.New(f), listenercmd.New(f), plugincmd.New(f), plugincmd.NewBridge(f), plugincmd.NewScript(f), plugincmd.NewWebhooks(f))
	add(manifestSection, usercmd.NewManifestVerbs(f)...)
	add(programSection, accesscmd.NewContext(f), newVersion(f))
	add(compatSection, append(slices.Concat(settingcmd.NewVerbs(f), legacycmd.New(f)), backupcmd.NewRestore(f))...)
	root.SetCompletionCommandGroupID(programSection)
	root.AddCommand(newManualTopic(), newGrammarTopic(), newFlagsTopic(), newCompatTopic(), newExitCodes(), newEnvironment())
	command.AddSynonyms(root)
}

func newCluster(f *command.Factory) *cobra.Command {
	cluster := clustercmd.New(f)
	cluster.AddCommand(doctorcmd.NewUpgradeCheck(f))
	for _, verb := range usercmd.NewManifestVerbs(f) {
		cluster.AddCommand(command.Respell(verb, verb.Name(), "cluster "+verb.Name()))
	}
	return cluster
}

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
