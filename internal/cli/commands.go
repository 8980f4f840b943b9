package cli

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/cli/apikeycmd"
	"github.com/mqadmin/mqadmin/internal/cli/auditcmd"
	"github.com/mqadmin/mqadmin/internal/cli/backupcmd"
	"github.com/mqadmin/mqadmin/internal/cli/bancmd"
	"github.com/mqadmin/mqadmin/internal/cli/bridgecmd"
	"github.com/mqadmin/mqadmin/internal/cli/clustercmd"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/doctorcmd"
	"github.com/mqadmin/mqadmin/internal/cli/eventscmd"
	"github.com/mqadmin/mqadmin/internal/cli/legacycmd"
	"github.com/mqadmin/mqadmin/internal/cli/listenercmd"
	"github.com/mqadmin/mqadmin/internal/cli/logcmd"
	"github.com/mqadmin/mqadmin/internal/cli/lossescmd"
	"github.com/mqadmin/mqadmin/internal/cli/messagecmd"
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
	"github.com/mqadmin/mqadmin/internal/cli/usercmd"
	"github.com/mqadmin/mqadmin/internal/cli/webhookscmd"
)

// newCommands returns the commands at the top of the tree.
func newCommands(f *command.Factory) []*cobra.Command {
	return slices.Concat(settingcmd.New(f), legacycmd.New(f), usercmd.New(f), backupcmd.New(f), []*cobra.Command{
		apikeycmd.New(f), apikeycmd.NewWhoami(f),
		auditcmd.New(f),
		bancmd.New(f),
		bridgecmd.New(f),
		clustercmd.New(f),
		doctorcmd.New(f),
		eventscmd.New(f),
		listenercmd.New(f),
		logcmd.New(f),
		lossescmd.New(f),
		messagecmd.NewPub(f), messagecmd.NewSub(f),
		metricscmd.New(f),
		migratecmd.New(f),
		nodecmd.New(f),
		plugincmd.New(f),
		profilecmd.New(f),
		queuecmd.New(f),
		retaincmd.New(f),
		scriptcmd.New(f),
		sessioncmd.New(f),
		tlscmd.New(f),
		topcmd.New(f),
		tracecmd.New(f),
		webhookscmd.New(f),
		newVersion(f), newExitCodes(), newEnvironment(),
	})
}
