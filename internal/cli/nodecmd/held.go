package nodecmd

import (
	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

func newReleaseHeld(f *command.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "release-held",
		Short: "Deliver old work without waiting for a missing node",
		Long: "After a start, a node holds back its old jobs and QoS 2 messages until the node with its second copy\n" +
			"has reported which of them it has delivered. This command ends that wait. Nothing is lost, but the\n" +
			"work that the other node has delivered is done again. If you can, start that node instead.",
		Example: "  mqadmin node release-held --dry-run\n  mqadmin node release-held",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			r, err := command.Ask(cmd.Context(), f, pb.NewMaintenanceServiceClient, pb.MaintenanceServiceClient.ReleaseHeldWork, &pb.ReleaseHeldWorkRequest{})
			if err != nil {
				return err
			}
			f.SetChanged(r.GetChanged())
			text := "Nothing changed: " + r.GetNode() + " holds no work back"
			if r.GetChanged() {
				text = command.Tense(r.GetDryRun(), "Released", "Would release") + " the old work of " + r.GetNode() + ", which " + r.GetHolder() + " may have delivered"
			}
			return f.Summary(text, listFigures(r)...)
		},
	}
	command.MarkChanging(cmd)
	command.MarkOneNode(cmd)
	command.MarkHTTP(cmd)
	return cmd
}
