package clustercmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/human"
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
			return stopNode(cmd.Context(), f)
		},
	}
	command.MarkDestructive(cmd)
	command.MarkOneNode(cmd)
	command.MarkHTTP(cmd)
	return cmd
}

func stopNode(ctx context.Context, f *command.Factory) error {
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
			return startNode(cmd.Context(), f)
		},
	}
	command.MarkPerNode(cmd)
	command.MarkReading(cmd)
	command.MarkHTTP(cmd)
	return cmd
}

func startNode(ctx context.Context, f *command.Factory) error {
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

func newCordon(f *command.Factory) *cobra.Command {
	req := &pb.CordonNodeRequest{}
	cmd := &cobra.Command{
		Use:   "cordon",
		Short: "Stop accepting new clients on a node",
		Long: "Closes the node's MQTT listeners, so that no new clients can connect. The listeners stay closed\n" +
			"until you run \"node uncordon\", even if the node restarts. Connected clients stay connected, and the\n" +
			"node stays in the cluster. If the node is down, the command fails.",
		Example: "  mqadmin node cordon\n  mqadmin node cordon --node VerneMQ@192.168.100.124",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			r, err := command.Ask(cmd.Context(), f, pb.NewMaintenanceServiceClient, pb.MaintenanceServiceClient.CordonNode, req)
			if err != nil {
				return err
			}
			f.SetChanged(r.GetChanged())
			text := "Nothing changed: " + r.GetNode() + " is already cordoned"
			if r.GetChanged() {
				text = command.Tense(r.GetDryRun(), "Cordoned ", "Would cordon ") + r.GetNode()
			}
			return f.Summary(text+"; it has "+human.Count(r.GetClients(), "connected client"),
				append(listFigures(r), command.Figure{Name: "clients", Value: r.GetClients()})...)
		},
	}
	command.MarkChanging(cmd)
	command.MarkOneNode(cmd)
	command.MarkHTTP(cmd)
	return cmd
}

// nodeChange is the result of a change of one node.
type nodeChange interface {
	GetNode() string
	GetChanged() bool
	GetDryRun() bool
}

func listFigures(r nodeChange) []command.Figure {
	return []command.Figure{{Name: "node", Value: r.GetNode()}, {Name: "changed", Value: r.GetChanged()}, {Name: "dry_run", Value: r.GetDryRun()}}
}

func newUncordon(f *command.Factory) *cobra.Command {
	req := &pb.UncordonNodeRequest{}
	cmd := &cobra.Command{
		Use:     "uncordon",
		Short:   "Accept new clients on a node again",
		Long:    "Reopens the MQTT listeners that \"node cordon\" closed. The command also aborts a \"node drain\" that is in progress.",
		Example: "  mqadmin node uncordon",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			r, err := command.Ask(cmd.Context(), f, pb.NewMaintenanceServiceClient, pb.MaintenanceServiceClient.UncordonNode, req)
			if err != nil {
				return err
			}
			f.SetChanged(r.GetChanged())
			text := "Nothing changed: " + r.GetNode() + " is not cordoned"
			if r.GetChanged() {
				text = command.Tense(r.GetDryRun(), "Uncordoned ", "Would uncordon ") + r.GetNode()
			}
			return f.Summary(text, listFigures(r)...)
		},
	}
	cmd.Flags().BoolVar(&req.Standalone, "standalone", false, "let a node that was removed from its cluster serve clients on its own")
	command.MarkChanging(cmd)
	command.MarkPerNode(cmd)
	command.MarkHTTP(cmd, "standalone")
	return cmd
}

func newDrain(f *command.Factory) *cobra.Command {
	req := &pb.DrainNodeRequest{}
	cmd := &cobra.Command{
		Use:   "drain",
		Short: "Cordon a node and disconnect its clients gradually",
		Long: "Makes the node refuse new clients, like \"node cordon\", and disconnects its clients so that they\n" +
			"reconnect to other nodes. Each client first finishes its messages in flight, as it does when the\n" +
			"node stops. Each session moves to the node that its client reconnects to. The broker publishes the\n" +
			"will messages of the disconnected clients. MQTT 5 clients get the reason code 0x9C (use another\n" +
			"server). Offline sessions and bridges stay on the node, and the node stays in the cluster. If none\n" +
			"of the other nodes accepts clients, the command fails unless you add --yes.\n\n" +
			"To abort the drain, press Ctrl-C or run \"node uncordon\". After Ctrl-C, the node continues to refuse\n" +
			"new clients.",
		Example: "  mqadmin node drain\n  mqadmin node drain --rate 100 --redirect mqtt2.example.com:1883",
		Args:    kv.NoWords,
		RunE:    func(cmd *cobra.Command, _ []string) error { return drainNode(cmd.Context(), f, req) },
	}
	cmd.Flags().Uint32Var(&req.Rate, "rate", 0, "clients to disconnect per second (default 500)")
	cmd.Flags().StringVar(&req.Redirect, "redirect", "", "address that MQTT 5 clients are told to use instead")
	command.MarkDestructive(cmd)
	command.MarkOneNode(cmd)
	command.MarkHTTP(cmd, "rate", "redirect")
	return cmd
}

func drainNode(ctx context.Context, f *command.Factory, req *pb.DrainNodeRequest) error {
	if err := f.Confirm("The node will refuse new clients and disconnect all of its clients. Continue?"); err != nil {
		return err
	}
	req.AcceptOutage = f.Yes
	resp, err := command.RunJob(ctx, f, pb.NewMaintenanceServiceClient, pb.MaintenanceServiceClient.DrainNode, req, command.ShowSessions)
	if err != nil {
		return err
	}
	r := resp.GetResult()
	f.SetChanged(r.GetChanged())
	text := "Nothing changed: " + r.GetNode() + " is cordoned and has no clients"
	if r.GetChanged() {
		text = fmt.Sprintf(command.Tense(r.GetDryRun(), "Drained %s: disconnected %s", "Would drain %s and disconnect %s"),
			r.GetNode(), human.Count(r.GetDisconnected(), "client"))
	}
	return f.Summary(text, append(listFigures(r), command.Figure{Name: "disconnected", Value: r.GetDisconnected()})...)
}
