package clustercmd

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

const (
	// pollInterval is the time between two requests for the state of the cluster.
	pollInterval = 200 * time.Millisecond
	// defaultWait replaces the default of --timeout, which is shorter than the start of a large node.
	defaultWait = time.Minute
)

func newWait(f *command.Factory) *cobra.Command {
	var size uint32
	cmd := &cobra.Command{
		Use:   "wait",
		Short: "Wait until the cluster is healthy and has enough nodes",
		Long: "Waits until the cluster has at least --members nodes and is healthy. See \"cluster show --help\" for\n" +
			"the definition of a healthy cluster. If the broker is not running yet, the command waits for it to\n" +
			"start.\n\n" +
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
	return cmd
}

func wait(ctx context.Context, f *command.Factory, size uint32) error {
	ctx, cancel := withWaitTimeout(ctx, f)
	defer cancel()
	check := func(resp *pb.ShowClusterResponse) string {
		if n := len(resp.GetMembers()); int64(n) < int64(size) {
			return fmt.Sprintf("the cluster has only %d of %d nodes", n, size)
		}
		return findProblems(resp)
	}
	resp, problem, err := poll(ctx, f, check)
	switch {
	case err != nil:
		return err
	case problem != "":
		return command.CheckFailed(problem)
	}
	return f.Done("The cluster is healthy and has " + command.Count(len(resp.GetMembers()), "node", "nodes"))
}

func withWaitTimeout(ctx context.Context, f *command.Factory) (context.Context, context.CancelFunc) {
	if f.TimeoutSet {
		return f.Context(ctx)
	}
	return context.WithTimeout(ctx, defaultWait)
}

func fetchCluster(ctx context.Context, f *command.Factory) (*pb.ShowClusterResponse, error) {
	conn, err := f.Conn(ctx)
	if err != nil {
		return nil, err
	}
	return pb.NewClusterServiceClient(conn).ShowCluster(ctx, &pb.ShowClusterRequest{})
}

// poll fetches the state of the cluster until check finds no problem or ctx ends, and returns the last outcome.
// It keeps trying after errors, except those that waiting cannot fix.
func poll(ctx context.Context, f *command.Factory, check func(*pb.ShowClusterResponse) string) (resp *pb.ShowClusterResponse, problem string, err error) {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for isFirst := true; ; isFirst = false {
		next, nextErr := fetchCluster(ctx, f)
		if nextErr != nil && !isFirst && isExpired(ctx) { // the previous outcome says more than "timed out"
			return resp, problem, err
		}
		if resp, problem, err = next, "", nextErr; err == nil {
			problem = check(resp)
		}
		if code := command.ExitCode(err); err == nil && problem == "" || code == command.ExitUsage || code == command.ExitNotAllowed {
			return resp, problem, err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return resp, problem, err
		}
	}
}

// isExpired reports whether the deadline of ctx has passed. A dial can notice that a moment before ctx does.
func isExpired(ctx context.Context) bool {
	end, ok := ctx.Deadline()
	return ctx.Err() != nil || ok && !time.Now().Before(end)
}
