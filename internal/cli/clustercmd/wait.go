package clustercmd

import (
	"context"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

const (
	// callWait is how long one call waits in the broker. It is short, because a broker that stops waits for its calls.
	callWait = time.Second
)

func newWait(f *command.Factory) *cobra.Command {
	var size uint32
	cmd := &cobra.Command{
		Use:   "wait",
		Short: "Wait until the cluster is healthy and has enough nodes",
		Long: "Waits until the cluster has at least --members nodes and is healthy. See \"cluster show --help\" for\n" +
			"the definition of a healthy cluster. If the broker is not running yet, the command waits for it to\n" +
			"start. If --members is 2 or more and the data nodes alone reach that number, a witness that is down\n" +
			"causes only a warning.\n\n" +
			"The time limit is one minute, unless you set --timeout. When the time limit is reached, the command\n" +
			"reports which condition is not met and exits with code 8. If the broker is still unreachable at the\n" +
			"time limit, the exit code is 5.",
		Example: "  mqadmin cluster wait\n  mqadmin cluster wait --members 3 --timeout 5m",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if size == 0 {
				return command.Usage("--members must be a positive number of nodes")
			}
			return wait(cmd.Context(), f, size)
		},
	}
	cmd.Flags().Uint32Var(&size, "members", 1, "minimum number of nodes")
	command.MarkHTTP(cmd, "members")
	return cmd
}

func wait(ctx context.Context, f *command.Factory, size uint32) error {
	ctx, cancel := f.WaitContext(ctx)
	defer cancel()
	req := &pb.WaitForClusterRequest{Members: size, MaxWait: durationpb.New(callWait)}
	resp, err := command.Poll(ctx, func(ctx context.Context) (*pb.WaitForClusterResponse, error) {
		conn, err := f.Conn(ctx)
		if err != nil {
			return nil, err
		}
		return pb.NewReadinessServiceClient(conn).WaitForCluster(ctx, req)
	}, (*pb.WaitForClusterResponse).GetHealthy)
	switch {
	case err != nil:
		return err
	case !resp.GetHealthy():
		return command.CheckFailed(resp.GetProblem())
	}
	f.NoteWarnings(resp.GetWarnings())
	return f.Done("The cluster is healthy and has " + human.Count(resp.GetMembers(), "node"))
}

// newFetch returns a function that reads the state of the cluster from the broker.
func newFetch(f *command.Factory) readiness.Fetch {
	return func(ctx context.Context) (*pb.ShowClusterResponse, error) {
		conn, err := f.Conn(ctx)
		if err != nil {
			return nil, err
		}
		return pb.NewClusterServiceClient(conn).ShowCluster(ctx, &pb.ShowClusterRequest{})
	}
}
