package cli

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/cli/apikeycmd"
	"github.com/mqadmin/mqadmin/internal/cli/auditcmd"
	"github.com/mqadmin/mqadmin/internal/cli/bancmd"
	"github.com/mqadmin/mqadmin/internal/cli/bridgecmd"
	"github.com/mqadmin/mqadmin/internal/cli/clustercmd"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/eventscmd"
	"github.com/mqadmin/mqadmin/internal/cli/legacycmd"
	"github.com/mqadmin/mqadmin/internal/cli/listenercmd"
	"github.com/mqadmin/mqadmin/internal/cli/logcmd"
	"github.com/mqadmin/mqadmin/internal/cli/lossescmd"
	"github.com/mqadmin/mqadmin/internal/cli/metricscmd"
	"github.com/mqadmin/mqadmin/internal/cli/migratecmd"
	"github.com/mqadmin/mqadmin/internal/cli/nodecmd"
	"github.com/mqadmin/mqadmin/internal/cli/plugincmd"
	"github.com/mqadmin/mqadmin/internal/cli/profilecmd"
	"github.com/mqadmin/mqadmin/internal/cli/queuecmd"
	"github.com/mqadmin/mqadmin/internal/cli/retaincmd"
	"github.com/mqadmin/mqadmin/internal/cli/scriptcmd"
	"github.com/mqadmin/mqadmin/internal/cli/sessioncmd"
	"github.com/mqadmin/mqadmin/internal/cli/settingcmd"
	"github.com/mqadmin/mqadmin/internal/cli/tlscmd"
	"github.com/mqadmin/mqadmin/internal/cli/topcmd"
	"github.com/mqadmin/mqadmin/internal/cli/tracecmd"
	"github.com/mqadmin/mqadmin/internal/cli/webhookscmd"
)

// branch is a part of the command tree: commands at its top, with their names.
type branch struct {
	names    []string
	commands func() []*cobra.Command
}

// branches are all of them.
func branches(f *command.Factory) []branch {
	one := func(name string, commandOf func(*command.Factory) *cobra.Command) branch {
		return branch{[]string{name}, func() []*cobra.Command { return []*cobra.Command{commandOf(f)} }}
	}
	return []branch{
		one("cluster", clustercmd.New), one("session", sessioncmd.New), one("queue", queuecmd.New), one("retain", retaincmd.New), one("node", nodecmd.New), one("metrics", metricscmd.New),
		one("api-key", apikeycmd.New), one("audit", auditcmd.New), one("context", profilecmd.New), one("version", newVersion),
		one("exit-codes", newExitCodes), one("environment", newEnvironment),
		one("listener", listenercmd.New), one("log", logcmd.New), one("migrate", migratecmd.New), one("plugin", plugincmd.New), one("webhooks", webhookscmd.New),
		one("script", scriptcmd.New), one("bridge", bridgecmd.New), one("tls", tlscmd.New), one("trace", tracecmd.New),
		one("losses", lossescmd.New), one("events", eventscmd.New), one("ban", bancmd.New), one("top", topcmd.New),
		{[]string{"set", "show", "describe", "config"}, func() []*cobra.Command { return settingcmd.New(f) }},
		{[]string{"clients", "sessions", "subscriptions", "routes", "topics", "status"}, func() []*cobra.Command { return legacycmd.New(f) }},
	}
}

// branchOf returns the tree with only the branch of a line, as building the whole tree takes longer
// than most commands. It returns nil if other branches may be needed: for lists, help, completion,
// and mistakes, whose remedy may be any command.
func branchOf(f *command.Factory, words []string) *cobra.Command {
	all := branches(f)
	for _, w := range words {
		i := slices.IndexFunc(all, func(b branch) bool { return slices.Contains(b.names, w) })
		if i < 0 {
			continue
		}
		root := newTreeOf(f, all[i].commands())
		root.CompletionOptions.DisableDefaultCmd = true
		cmd, _, err := root.Find(words)
		if err != nil || cmd == root || command.IsGroup(cmd) || !cmd.Runnable() {
			continue
		}
		return root
	}
	return nil
}
