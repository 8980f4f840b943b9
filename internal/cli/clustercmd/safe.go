package clustercmd

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

// newSafeToStop returns the command "node safe-to-stop".
func newSafeToStop(f *command.Factory) *cobra.Command {
	var isWaiting, isReserving bool
	var delay, limit time.Duration
	cmd := &cobra.Command{
		Use:   "safe-to-stop",
		Short: "Check whether it is safe to stop a node",
		Long: "Checks whether it is safe to stop the connected node, or the node given with --node. The command\n" +
			"exits with code 0 if the node can be stopped safely. If stopping is not safe, the command prints the\n" +
			"reason and exits with code 8. Without --reserve, the command changes nothing.\n\n" +
			"A node is safe to stop if a majority of the voting nodes would still be running, and no other\n" +
			"running node is catching up. A node counts as \"catching up\" until it is ready for clients, can vote,\n" +
			"and has applied the latest metadata changes. A node also counts as \"catching up\" while other nodes\n" +
			"still have messages on disk that are waiting to be sent to it. A voter does not count toward\n" +
			"the majority if \"doctor\" reports that it lags or answers too slowly.\n\n" +
			"In a cluster of two, the other node must be able to serve clients alone instead: it has all four\n" +
			"allow_*_during_netsplit settings on, has no other setting that makes it refuse clients without this\n" +
			"node, and is not cordoned. It is never safe to stop the only node of a cluster, and always safe to\n" +
			"stop a node that was removed from its cluster.\n\n" +
			"If the cluster keeps two copies of queued messages, stopping is also not safe while the copy of any\n" +
			"running node is catching up, while this node's copy is on a node that is down, or while this node\n" +
			"holds the current copy of a node that is down. A large copy can take longer than the default time\n" +
			"limit of --wait. With message_store.without_copy = refuse, a safe stop loses no message, but the\n" +
			"nodes whose copies this node holds refuse messages until their copies are current again.\n\n" +
			"The node must also be able to start again and rejoin. The command checks the node's configuration\n" +
			"file, certificates, password and ACL files, data directory, cookie and name as they are now.\n\n" +
			"--wait ends early, with code 8, when only problems remain that waiting cannot cure: a mistake in the\n" +
			"node's files, a setting of its partner, or the lack of a second node. It also ends when DNS no longer\n" +
			"has the name of any node, because no node that stops can then return.\n\n" +
			"Two simultaneous checks can both succeed. With --reserve, only one does, and no other node is safe\n" +
			"to stop until this one has restarted and has a current copy. If the node does not stop, the\n" +
			"reservation ends after --reserve-for. Add --wait to wait for this node's turn.",
		Example: "  mqadmin node safe-to-stop\n  mqadmin node safe-to-stop --reserve --wait --timeout 5m",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case delay < 0:
				return command.Usage("--delay must not be negative")
			case limit <= 0:
				return command.Usage("--reserve-for must be a positive duration, such as 10m")
			case cmd.Flags().Changed("reserve-for") && !isReserving:
				return command.Usage("--reserve-for needs --reserve")
			}
			cadence.Pause(cmd.Context(), delay)
			if isReserving {
				return checkSafeToStop(cmd.Context(), f, isWaiting, newReservation(f, isWaiting, limit))
			}
			return checkSafeToStop(cmd.Context(), f, isWaiting, newStopCheck(f))
		},
	}
	cmd.Flags().BoolVar(&isWaiting, "wait", false, "wait until stopping is safe; the limit is --timeout, or one minute by default")
	cmd.Flags().DurationVar(&delay, "delay", 0, "pause this long before the check, so that a load balancer can stop sending clients")
	cmd.Flags().BoolVar(&isReserving, "reserve", false, "also reserve the stop, so that no other node passes the check until this one is back")
	cmd.Flags().DurationVar(&limit, "reserve-for", readiness.DefaultReservation, "end the reservation after this time if the node has not stopped")
	command.MarkOneNode(cmd)
	command.MarkHTTP(cmd, "wait", "reserve", "reserve-for")
	return cmd
}

// stopAnswer is the response to a check or a reservation.
type stopAnswer interface {
	GetSafeToStop() bool
	GetNode() string
	GetProblem() string
	GetWarnings() []string
	GetLasting() bool
}

// stopQuestion asks the node once.
type stopQuestion func(context.Context) (stopAnswer, error)

func checkSafeToStop(ctx context.Context, f *command.Factory, isWaiting bool, ask stopQuestion) error {
	resp, err := askSafeToStop(ctx, f, isWaiting, ask)
	switch {
	case err != nil:
		return err
	case !resp.GetSafeToStop():
		return command.CheckFailed(fmt.Sprintf("it is not safe to stop %s: %s", resp.GetNode(), resp.GetProblem()))
	}
	f.NoteWarnings(resp.GetWarnings())
	return f.Done("It is safe to stop " + resp.GetNode())
}

func newStopCheck(f *command.Factory) stopQuestion {
	return func(ctx context.Context) (stopAnswer, error) {
		conn, err := f.Conn(ctx)
		if err != nil {
			return nil, err
		}
		return pb.NewReadinessServiceClient(conn).CheckSafeToStop(ctx, &pb.CheckSafeToStopRequest{})
	}
}

// reservationWait is how long the broker waits within one call. Each call is an entry in the audit log.
const reservationWait = 10 * time.Second

func newReservation(f *command.Factory, isWaiting bool, limit time.Duration) stopQuestion {
	req := &pb.ReserveStopRequest{TimeLimit: durationpb.New(limit)}
	if isWaiting {
		req.MaxWait = durationpb.New(reservationWait)
	}
	return func(ctx context.Context) (stopAnswer, error) {
		conn, err := f.Conn(ctx)
		if err != nil {
			return nil, err
		}
		return pb.NewReadinessServiceClient(conn).ReserveStop(ctx, req)
	}
}

func askSafeToStop(ctx context.Context, f *command.Factory, isWaiting bool, ask stopQuestion) (stopAnswer, error) {
	if !isWaiting {
		ctx, cancel := f.Context(ctx)
		defer cancel()
		return ask(ctx)
	}
	ctx, cancel := f.WaitContext(ctx)
	defer cancel()
	return command.Poll(ctx, ask, func(a stopAnswer) bool { return a.GetSafeToStop() || a.GetLasting() })
}
