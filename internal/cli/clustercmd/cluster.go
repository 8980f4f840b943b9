// Package clustercmd implements the commands "cluster", which lists, adds and removes nodes, and "node", which inspects, diagnoses
// and stops a single one.
package clustercmd

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

// newNodeList returns "cluster show" as the command "node show".
func newNodeList(f *command.Factory) *cobra.Command {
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

func newRebalance(f *command.Factory) *cobra.Command {
	req := &pb.RebalanceClusterRequest{}
	var redirects []string
	cmd := &cobra.Command{
		Use:   "rebalance",
		Short: "Even out the number of clients on the nodes",
		Long: "Spreads the clients evenly over the nodes. The command disconnects randomly chosen clients from the\n" +
			"nodes that have too many, and waits for these clients to reconnect. The command keeps disconnecting\n" +
			"clients until every node has about the average number of clients. The flag --tolerance sets how far\n" +
			"a node's number of clients may differ from the average. No client is disconnected twice. The broker\n" +
			"publishes the will messages of the disconnected clients. Nodes that are down or cordoned are\n" +
			"ignored.\n\n" +
			"The command relies on your load balancer to send reconnecting clients to other nodes. If you have no\n" +
			"load balancer, use --redirect, which tells MQTT 5 clients the address of a node that has too few\n" +
			"clients. If the clients keep returning to the same nodes, the command stops and exits with code 8.\n" +
			"With --dry-run, the command only prints the plan.",
		Example: "  mqadmin cluster rebalance --dry-run\n" +
			"  mqadmin cluster rebalance --rate 200 --redirect VerneMQ@192.168.100.124=mqtt2.example.com:1883",
		Args: kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if req.GetTolerancePercent() == 0 || req.GetTolerancePercent() > 100 {
				return command.Usage("--tolerance must be between 1 and 100")
			}
			for _, text := range redirects {
				node, address, _ := strings.Cut(text, "=")
				if node == "" || address == "" {
					return command.Usage("--redirect %q is not of the form NODE=HOST:PORT", text)
				}
				req.Redirects = append(req.Redirects, &pb.NodeAddress{Node: node, Address: address})
			}
			return rebalance(cmd.Context(), f, req)
		},
	}
	fs := cmd.Flags()
	fs.Uint32Var(&req.Rate, "rate", 0, "clients to disconnect per second (default 500)")
	fs.Uint32Var(&req.TolerancePercent, "tolerance", 5, "how far a node's number of clients may differ from the average, in percent")
	fs.StringSliceVar(&redirects, "redirect", nil, "addresses at which MQTT 5 clients reach the nodes, as NODE=HOST:PORT (comma-separated)")
	command.MarkDestructive(cmd)
	command.MarkHTTP(cmd, "rate", "redirect", "tolerance")
	return cmd
}

func rebalance(ctx context.Context, f *command.Factory, req *pb.RebalanceClusterRequest) error {
	if err := f.Confirm("Some clients of the nodes with the most clients will be disconnected; --dry-run shows how many. Continue?"); err != nil {
		return err
	}
	resp, err := command.RunJob(ctx, f, pb.NewMaintenanceServiceClient, pb.MaintenanceServiceClient.RebalanceCluster, req, command.ShowSessions)
	if err != nil {
		return err
	}
	r, t := resp.GetResult(), f.Table("node", "before", "after", "disconnected")
	f.SetChanged(r.GetDisconnected() > 0)
	for _, n := range r.GetNodes() {
		if err := t.Row(n.GetNode(), n.GetBefore(), n.GetAfter(), n.GetDisconnected()); err != nil {
			return err
		}
	}
	if err := t.Close(); err != nil {
		return err
	}
	switch clients := human.Count(r.GetDisconnected(), "client"); {
	case !r.GetBalanced():
		return command.CheckFailed("the nodes are still uneven after disconnecting " + clients + "; check that clients reconnect and can reach every node")
	case f.IsAPIFormat():
	case r.GetDisconnected() == 0:
		f.Note("Nothing changed: the nodes are balanced")
	default:
		f.Note("%s %s", command.Tense(r.GetDryRun(), "Disconnected", "Would disconnect at least"), clients)
	}
	return nil
}
