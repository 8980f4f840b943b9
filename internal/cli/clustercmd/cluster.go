// Package clustercmd implements the commands that list, add and remove the nodes of a cluster.
package clustercmd

import (
	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/cli/command"
)

// NewNodeList returns "cluster show" as the command "node show".
func NewNodeList(f *command.Factory) *cobra.Command {
	return command.Respell(newShow(f), "cluster show", "node show")
}

// New returns the command "cluster".
func New(f *command.Factory) *cobra.Command {
	return command.NewGroup("cluster", "Add and remove nodes; export and apply the shared configuration",
		"The nodes of a cluster share sessions, subscriptions and retained messages. You can run most cluster\n"+
			"commands on any node. The exception is \"cluster join\", which you must run on the joining node.",
		"  mqadmin cluster show",
		newShow(f), newWait(f), newJoin(f, nil), newLeave(f, nil), newForceLeave(f), newRemove(f), newReplace(f), newRebalance(f), newFinalize(f))
}
