package clustercmd

import (
	"context"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

func newFinalize(f *command.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "finalize",
		Short: "Complete an upgrade, and turn on its new features",
		Long: "An upgraded cluster keeps the stored formats of the previous release, so that each node can go back\n" +
			"to it. Features that need the new formats stay off until you run this command on any node. Clients\n" +
			"stay connected.\n\n" +
			"All nodes must be running and upgraded. The command cannot be undone: afterwards the previous\n" +
			"release can neither open the data nor join the cluster. A new cluster does not need it.",
		Example: "  mqadmin cluster finalize --dry-run\n  mqadmin cluster finalize --yes",
		Args:    kv.NoWords,
		RunE:    func(cmd *cobra.Command, _ []string) error { return finalize(cmd.Context(), f) },
	}
	command.MarkDestructive(cmd)
	command.MarkHTTP(cmd)
	return cmd
}

func finalize(ctx context.Context, f *command.Factory) error {
	if err := f.Confirm("Finalize the upgrade? Afterwards no node can go back to the previous release."); err != nil {
		return err
	}
	return command.Do(ctx, f, "Done", pb.NewClusterServiceClient, pb.ClusterServiceClient.FinalizeUpgrade, &pb.FinalizeUpgradeRequest{})
}
