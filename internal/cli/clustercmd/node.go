package clustercmd

import (
	"context"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// NewNode returns the command "node".
func NewNode(f *command.Factory) *cobra.Command {
	cmd := command.NewGroup("node", "List, inspect, drain or stop nodes",
		"These commands apply to the connected node, or to the node that you name or select with --node.",
		"  mqadmin node status",
		newNodeStatus(f), newPing(f), newProfile(f), newReport(f), newSafeToStop(f),
		newVerify(f), newCordon(f), newUncordon(f), newReleaseHeld(f), newDrain(f), newStop(f), newStart(f), newUpgrade())
	for _, verb := range cmd.Commands() {
		if command.AsksBroker(verb) {
			kv.BindName(verb, "node")
		}
	}
	cmd.AddCommand(newNodeList(f))
	return cmd
}

// NewNodeStatus returns "status", which is also a command by itself.
func NewNodeStatus(f *command.Factory) *cobra.Command { return newNodeStatus(f) }

func newNodeStatus(f *command.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Print the main statistics of a node",
		Long: "Prints how many sessions and subscriptions the node has. The command also prints the node's message and\n" +
			"queue counters, which count from the start of the node. Every node has a copy of all retained messages,\n" +
			"so num_retained is the same on all nodes. The last rows show the memory budget and what uses it, in bytes.",
		Example: "  mqadmin node status",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return showNodeStatus(cmd.Context(), f)
		},
	}
	command.MarkPerNode(cmd)
	command.MarkReading(cmd)
	command.MarkHTTP(cmd)
	return cmd
}

func showNodeStatus(ctx context.Context, f *command.Factory) error {
	s, err := command.Ask(ctx, f, pb.NewNodeServiceClient, pb.NodeServiceClient.GetNodeStatus, &pb.GetNodeStatusRequest{OwnSubscriptions: true})
	if err != nil {
		return err
	}
	t := f.Table("Status", "Value")
	for _, row := range append([][]any{
		{"num_online", s.GetNumOnline()},
		{"num_offline", s.GetNumOffline()},
		{"msg_in", s.GetMsgIn()},
		{"msg_out", s.GetMsgOut()},
		{"queue_in", s.GetQueueIn()},
		{"queue_out", s.GetQueueOut()},
		{"queue_drop", s.GetQueueDrop()},
		{"queue_unhandled", s.GetQueueUnhandled()},
		{"num_subscriptions", s.GetNumSubscriptions()},
		{"num_retained", s.GetNumRetained()},
		{"matches_local", s.GetMatchesLocal()},
		{"matches_remote", s.GetMatchesRemote()},
		{"version", s.GetVersion()},
		{"node", s.GetNode()},
		{"ready", s.GetReady()},
		{"started_at", output.Time(s.GetStartedAt())},
	}, listMemoryRows(s.GetMemory())...) {
		if err := t.Row(row...); err != nil {
			return err
		}
	}
	return t.Close()
}

func listMemoryRows(m *pb.NodeMemory) [][]any {
	return [][]any{
		{"memory_budget", m.GetBudget()},
		{"memory_used", m.GetUsed()},
		{"memory_queues", m.GetQueues()},
		{"memory_groups", m.GetGroups()},
		{"memory_spool", m.GetSpool()},
		{"memory_incoming", m.GetIncoming()},
		{"memory_links", m.GetLinks()},
		{"memory_store", m.GetStore()},
		{"memory_routes", m.GetRoutes()},
		{"memory_retained", m.GetRetained()},
		{"memory_sessions", m.GetSessions()},
		{"memory_other", m.GetOther()},
	}
}

func newPing(f *command.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ping",
		Short: "Check that the broker is running",
		Long: "Prints pong if the broker responds, even if it is not ready for clients. The command exits with code\n" +
			"5 if the broker does not respond.",
		Example: "  mqadmin node ping",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return ping(cmd.Context(), f)
		},
	}
	command.MarkPerNode(cmd)
	command.MarkReading(cmd)
	command.MarkHTTP(cmd)
	return cmd
}

func ping(ctx context.Context, f *command.Factory) error {
	p, err := command.Ask(ctx, f, pb.NewNodeServiceClient, pb.NodeServiceClient.PingNode, &pb.PingNodeRequest{})
	if err != nil {
		return err
	}
	if !p.GetReady() {
		f.Note("note: %s is not ready for clients", p.GetNode())
	}
	return f.Done("pong")
}
