package clustercmd

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

// NewSafeToStop returns the command "node safe-to-stop".
func NewSafeToStop(f *command.Factory) *cobra.Command {
	var isWaiting bool
	var delay time.Duration
	cmd := &cobra.Command{
		Use:   "safe-to-stop",
		Short: "Check whether it is safe to stop a node",
		Long: "Checks whether it is safe to stop the connected node, or the node given with --node. The command\n" +
			"exits with code 0 if the node can be stopped safely. If stopping is not safe, the command prints the\n" +
			"reason and exits with code 8. The command changes nothing.\n\n" +
			"A node is safe to stop if a majority of the voting nodes would still be running, and no other\n" +
			"running node is catching up. A node counts as \"catching up\" until it is ready for clients, can vote,\n" +
			"and has applied the latest metadata changes. A node also counts as \"catching up\" while other nodes\n" +
			"still have messages on disk that are waiting to be sent to it.\n\n" +
			"In a cluster of two, the other node must be able to serve clients alone instead: it has all four\n" +
			"allow_*_during_netsplit settings on, has no other setting that makes it refuse clients without this\n" +
			"node, and is not cordoned. It is never safe to stop the only node of a cluster.\n\n" +
			"If the cluster keeps two copies of queued messages, stopping is also not safe while the copy of any\n" +
			"running node is catching up, while this node's copy is on a node that is down, or while this node\n" +
			"holds the current copy of a node that is down. A large copy can take longer than the default time\n" +
			"limit of --wait. With message_store.without_copy = refuse, a safe stop loses no message, but the\n" +
			"nodes whose copies this node holds refuse messages until their copies are current again.\n\n" +
			"The node must also be able to start again and rejoin. The command checks the node's configuration\n" +
			"file, certificates, password and ACL files, data directory, cookie and name as they are now.\n\n" +
			"The check takes no lock, so two simultaneous checks can both succeed even if it is not safe to stop\n" +
			"both nodes. Therefore, stop only one node at a time.",
		Example: "  mqadmin node safe-to-stop\n  mqadmin node safe-to-stop --wait --timeout 5m",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if delay < 0 {
				return command.Usage("--delay must not be negative")
			}
			cadence.Pause(cmd.Context(), delay)
			return checkSafeToStop(cmd.Context(), f, isWaiting)
		},
	}
	cmd.Flags().BoolVar(&isWaiting, "wait", false, "wait until stopping is safe; the limit is --timeout, or one minute by default")
	cmd.Flags().DurationVar(&delay, "delay", 0, "pause this long before the check, so that a load balancer can stop sending clients")
	command.MarkOneNode(cmd)
	command.MarkHTTP(cmd, "wait")
	return cmd
}

func checkSafeToStop(ctx context.Context, f *command.Factory, isWaiting bool) error {
	resp, err := askSafeToStop(ctx, f, isWaiting)
	switch {
	case err != nil:
		return err
	case !resp.GetSafeToStop():
		return command.CheckFailed(fmt.Sprintf("it is not safe to stop %s: %s", resp.GetNode(), resp.GetProblem()))
	}
	return f.Done("It is safe to stop " + resp.GetNode())
}

func askSafeToStop(ctx context.Context, f *command.Factory, isWaiting bool) (*pb.CheckSafeToStopResponse, error) {
	req := &pb.CheckSafeToStopRequest{}
	ask := func(ctx context.Context) (*pb.CheckSafeToStopResponse, error) {
		return command.CallOrEmulate(ctx, f, pb.NewReadinessServiceClient, pb.ReadinessServiceClient.CheckSafeToStop, req,
			func(ctx context.Context) (*pb.CheckSafeToStopResponse, error) {
				return readiness.CheckSafeToStop(ctx, newFetch(f), req)
			})
	}
	if !isWaiting {
		ctx, cancel := f.Context(ctx)
		defer cancel()
		return ask(ctx)
	}
	ctx, cancel := f.WaitContext(ctx)
	defer cancel()
	return command.Poll(ctx, ask, (*pb.CheckSafeToStopResponse).GetSafeToStop)
}
