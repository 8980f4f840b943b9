package cli

import (
	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/cli/benchcmd"
	"github.com/mqadmin/mqadmin/internal/cli/command"
)

func newGrammarTopic() *cobra.Command {
	return &cobra.Command{
		Use:   "grammar",
		Short: "The rules that all commands follow",
		Long: `A command has the form: mqadmin ` + grammar + `

Nouns       The singular and the plural are the same: "user show", "users show". The exception is
            "sessions", which is a command of emqttd_ctl. There are a few synonyms: health for doctor,
            cert for tls, dlq for dead-letter, and retained for retain.
Verbs       The usual verbs are show, inspect, add, set and delete. Unless a noun gives them another
            meaning, list and ls mean show, create means add, kick means disconnect, and remove, del
            and rm mean delete.
Name        The first bare word names the thing: "user delete ann", "session inspect sensor-17".
            A name from a variable may contain = ! < or >, so give it with its key instead: name="$N",
            or client_id=="$ID" in a command that takes filters.
Keys        key=value is the same as --key value, except for the global flags. In keys and flags,
            - and _ are the same, and so are user and username, and for and expires. The noun can
            replace name=, as in "user delete user=ann". -t is the topic. After "trace", the key
            topic= or client-id= selects the command.
Durations   The units are ms, s, min, h, d and w, as in 90s or 1d12h. The unit m is a minute, but the
            values of settings follow the rules of the configuration file.
Scope       --node limits a command to one node, and --all-nodes runs it on every node. Users, bans
            and other data of the whole cluster always change on all nodes. --no-limit prints all
            rows of a paged list. "config set --persist" stores a setting for all nodes.
Tables      A narrow terminal omits the least important columns of a table. Every command accepts
            --wide, which shows them all. Output to a pipe does not depend on the terminal.`,
	}
}

// flagsTopic is the help topic that page completes with the global flags.
const flagsTopic = "flags"

func newFlagsTopic() *cobra.Command {
	return &cobra.Command{
		Use:   flagsTopic,
		Short: "Flags that every command has",
		Long:  "Every command has these flags. They can be given before or after the command's name.",
	}
}

func newCompatTopic() *cobra.Command {
	return &cobra.Command{
		Use:   "compat",
		Short: "Other spellings, such as those of vmq-admin and emqttd_ctl",
		Long: `These commands are fully supported. The main help omits them, because it lists each task once.

From vmq-admin:
  set          config set
  show         config get
  describe     config describe

From emqttd_ctl:
  clients      session show, session disconnect (with other columns)
  sessions     session show (with other columns)
  status       node status
  topics       route

Short forms:
  apply        cluster apply
  diff         cluster diff
  export       cluster export
  backup FILE  backup create FILE
  restore      backup restore

The flag --all means --no-limit in lists of sessions, messages and routes, --persist in "set", and
--all-nodes in commands that apply to one node.`,
	}
}

// newExitCodes is a help topic: it runs nothing.
func newExitCodes() *cobra.Command {
	return &cobra.Command{
		Use:   "exit-codes",
		Short: "Exit codes and their meanings",
		Long:  "Exit codes:\n" + command.ExitCodes,
	}
}

// newEnvironment is a help topic: it runs nothing.
func newEnvironment() *cobra.Command {
	return &cobra.Command{
		Use:   "environment",
		Short: "Environment variables that this program reads",
		Long: "Flags override environment variables, and environment variables override the context (the saved connection settings).\n\n  " +
			command.SocketEnv + "      path of the broker's admin socket, like --socket\n  " + command.AddressEnv +
			"     host:port of a broker's admin listener, like --address\n  " + command.TokenFileEnv + "  file that contains an API " +
			"key, like --token-file\n  " + command.TokenEnv + "       an API key\n  " + command.ContextEnv + "     name of a context, " +
			"like --context\n" +
			"  XDG_CONFIG_HOME     directory that contains mqadmin/config.yaml, the file of contexts (default ~/.config)\n" +
			"  " + benchcmd.PasswordEnv + "\n                      password of the MQTT user of \"bench\"\n" +
			"  MQADMIN_COMPLETION_TIMEOUT\n                      time that shell completion waits for the broker (default 300ms)\n" +
			"  MQADMIN_SORT_COLUMNS\n                      1 sorts the columns of lists such as \"session show\" by name\n" +
			"  NO_COLOR, FORCE_COLOR, CLICOLOR_FORCE, TERM=dumb\n" +
			"                      control whether --color=auto uses color",
	}
}
