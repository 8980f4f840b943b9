package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

// The slips of scripts are empty, repeated and unknown selectors. TestContract makes them for real, at a moment when the correct
// command has something to change, and afterwards checks that the change is still to be made.

// mayBeEmpty reports whether a flag selects nothing, or has a legitimate empty value. All others must refuse one.
func mayBeEmpty(cmd *cobra.Command, flag *pflag.Flag) bool {
	const harmless = "mountpoint redirect accept-risk credentials vernemq-cacert path module function hook"
	isTLSKey := cmd.Parent().Name() == "api-key" && flag.Name == "key" // see takeConnectionFlags
	return isTLSKey || flag.Annotations[kv.KeyFlag] == nil && flag.Name != "node" &&
		(pathOf(cmd) == "listener start" || slices.Contains(strings.Fields(harmless), flag.Name))
}

// selectsExisting reports whether a command has nothing to do for an unknown name. The others create something of that name.
func selectsExisting(cmd *cobra.Command) bool {
	return cmd.Annotations[command.Destructive] != "" && cmd.Name() != "add" || cmd.Name() == "delete" || cmd.Name() == "stop"
}

// findCommand returns the words of the case and their command.
func (r contractRun) findCommand() ([]string, *cobra.Command) {
	words := strings.Fields(r.expand(r.line))
	cmd, _, err := newTree(&command.Factory{Name: "mqadmin"}).Find(words)
	r.check(err)
	return words, cmd
}

func (r contractRun) checkCommandSlips() {
	words, cmd := r.findCommand()
	unknown := r.expand("{new}")
	try := func(parts ...[]string) commandResult {
		return r.executeWords(append(slices.Concat(parts...), "--yes", "--jq=.changed"), r.stdin, func(*command.Factory) {})
	}
	expectRefusal := func(result commandResult) {
		if result.code != command.ExitUsage && result.code != command.ExitFailed {
			r.t.Errorf("expected a refusal: %s", result)
		}
	}
	expectNoChange := func(result commandResult) {
		if result.stdout != "false\n" {
			expectRefusal(result)
		}
	}
	for i := len(strings.Fields(pathOf(cmd))); i < len(words); i++ {
		key := words[i][:strings.Index(words[i], "=")+1] // empty for a bare argument
		if strings.HasPrefix(words[i], "-") && (key == "" || key == "--credentials=") {
			continue
		}
		expectRefusal(try(words[:i], []string{key}, words[i+1:]))
		expectNoChange(try(words, []string{key + unknown}))
		isNewUser := key == "username=" || key == "user=" && cmd.Name() == "hand-over"
		if selectsExisting(cmd) && !isNewUser && key != "--socket=" && words[i-1] != "-f" { // these select no object
			expectNoChange(try(words[:i], []string{key + unknown}, words[i+1:]))
		}
	}
	for _, slip := range []string{"--socket=", "--address=", "--context=", "--node=unknown@127.0.0.1", "--unknown=1", "unknown=1"} {
		expectRefusal(try(words, []string{slip}))
	}
	cmd.LocalFlags().VisitAll(func(flag *pflag.Flag) {
		name := "--" + flag.Name + "="
		if !mayBeEmpty(cmd, flag) {
			expectRefusal(try(words, []string{name}))
		}
		if _, isList := flag.Value.(pflag.SliceValue); !isList && flag.Name != "timeout" && flag.Annotations[kv.KeyFlag] == nil {
			if result := try(words, []string{name + "0", name + "1"}); !strings.Contains(result.stderr, "twice") {
				r.t.Errorf("expected a refusal of the repeated flag: %s", result)
			}
		}
	})
}
