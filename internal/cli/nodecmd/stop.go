package nodecmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

func newStop(f *command.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "stop",
		Short: "Stop the broker",
		Long: "Disconnects the node's clients, keeps their queued messages and stops the process, like \"broker\n" +
			"stop\". To start the node again, run \"broker start\" on its host.\n\n" +
			"The node stays in the cluster, and the other nodes expect it to come back. To remove the node from\n" +
			"the cluster, use \"cluster leave\".\n\n" +
			"If you repeat the command through the same socket, or with --node through the same node, it reports\n" +
			"that nothing changed. If the node is unreachable and may still be running, it exits with code 5.",
		Example: "  mqadmin node stop",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return stop(cmd.Context(), f)
		},
	}
	command.MarkDestructive(cmd)
	command.MarkOneNode(cmd)
	command.MarkHTTP(cmd)
	return cmd
}

func stop(ctx context.Context, f *command.Factory) error {
	ctx, cancel := f.Context(ctx)
	defer cancel()
	conn, err := f.Conn(ctx)
	if err != nil && f.Node == "" && command.IsBrokerStopped(err) {
		return f.Unchanged("Done", "the broker has already been stopped")
	} else if err != nil {
		return err
	}
	client := pb.NewNodeServiceClient(conn)
	st, err := client.GetNodeStatus(ctx, &pb.GetNodeStatusRequest{})
	if err != nil {
		return reportIfStopped(ctx, f, client, err)
	}
	if f.AsksFirst() {
		preview, _ := client.StopNode(ctx, &pb.StopNodeRequest{DryRun: true}) // the real call reports an error
		f.NoteWarnings(preview.GetWarnings())
		f.DropResponse()
	}
	if err := f.Confirm(fmt.Sprintf("%s will disconnect %d clients and stop. Continue?", st.GetNode(), st.GetNumOnline())); err != nil {
		return err
	}
	resp, err := client.StopNode(ctx, &pb.StopNodeRequest{})
	if err != nil {
		return err
	}
	if !f.AsksFirst() {
		f.NoteWarnings(resp.GetWarnings())
	}
	return f.Changed("Done", command.Counts{"nodes_stopped": 1, "connections_closed": uint64(resp.GetSessions())})
}

// reportIfStopped reports that nothing changed if the node did not answer because it has been stopped. Otherwise it returns cause.
func reportIfStopped(ctx context.Context, f *command.Factory, client pb.NodeServiceClient, cause error) error {
	if command.Reason(cause) != "NODE_DOWN" {
		return cause
	}
	// The call is a dry run, because the node may be reachable again and the operator has not confirmed the stop.
	if _, err := client.StopNode(ctx, &pb.StopNodeRequest{DryRun: true}); command.IsGoalReached(err) {
		return f.PrintEffect("Done", nil, err)
	}
	return cause
}

func newStart(f *command.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "start",
		Short: "Confirm that the broker is running (for vmq-admin scripts)",
		Long: "Confirms that the broker is already running. This command cannot start a stopped broker.\n" +
			"To start a broker, run \"broker start\" on its host.",
		Example: "  mqadmin node start",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return start(cmd.Context(), f)
		},
	}
	command.MarkPerNode(cmd)
	command.MarkReading(cmd)
	command.MarkHTTP(cmd)
	return cmd
}

func start(ctx context.Context, f *command.Factory) error {
	p, err := command.Ask(ctx, f, pb.NewNodeServiceClient, pb.NodeServiceClient.PingNode, &pb.PingNodeRequest{})
	if err != nil {
		return err
	}
	f.Note("note: %s is already running", p.GetNode())
	return f.Done("Done")
}

// newUpgrade explains the alternative, as a running process cannot be upgraded.
func newUpgrade() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "upgrade",
		Short: "Not supported; explains how to upgrade",
		Long: "A running broker cannot be upgraded in place. Install the new version, then restart the nodes one at\n" +
			"a time. Clients reconnect to the other nodes, and no acknowledged message is lost.",
		Example: "  mqadmin node upgrade --help",
		Args:    kv.NoWords,
		RunE: func(*cobra.Command, []string) error {
			return &command.Failure{
				Code: command.ExitFailed, Reason: "UNSUPPORTED", Message: "a running broker cannot be upgraded",
				Hint: "install the new version, then run \"broker restart\" on one node at a time",
			}
		},
	}
	fs := cmd.Flags()
	fs.Bool("upgrade-now", false, "ignored; accepted for compatibility with vmq-admin")
	fs.String("instruction-file", "", "ignored; accepted for compatibility with vmq-admin")
	command.MarkOffline(cmd)
	return cmd
}
