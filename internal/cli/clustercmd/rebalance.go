package clustercmd

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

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
