// Package sessioncmd implements the commands that list, inspect, change and disconnect MQTT sessions.
package sessioncmd

import (
	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/cli/command"
)

// New returns the command "session".
func New(f *command.Factory) *cobra.Command {
	return command.NewGroup("session", "List, inspect and disconnect MQTT sessions",
		"These commands cover the online and offline sessions of all nodes.",
		"  mqadmin session show",
		newShow(f, nil), newInspect(f), newDisconnect(f, nil), newDelete(f), newUnsubscribe(f), newReauthorize(f), newHandOver(f))
}
