package plugincmd

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

// NewBridge returns the command "bridge".
func NewBridge(f *command.Factory) *cobra.Command {
	return command.NewGroup("bridge", "Show, start and stop bridges to other brokers",
		"A bridge exchanges messages with another broker. If several nodes have the same bridge in their\n"+
			"configuration, only one of these nodes runs the bridge. Define bridges with the settings\n"+
			"vmq_bridge.tcp.NAME and vmq_bridge.ssl.NAME. You can put these settings in the configuration file,\n"+
			"or change them with the \"set\" command.",
		"  mqadmin bridge show\n  mqadmin bridge stop name=hq",
		newBridgeShow(f), newBridgeStart(f), newBridgeStop(f))
}

func completeBridges(f *command.Factory) func(context.Context) []string {
	return func(ctx context.Context) []string {
		resp := command.Peek(ctx, f, pb.NewBridgeServiceClient, pb.BridgeServiceClient.ShowBridges, &pb.ShowBridgesRequest{})
		var out []string
		for _, b := range resp.GetBridges() {
			out = append(out, b.GetName())
		}
		return out
	}
}

func newBridgeShow(f *command.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "show",
		Short: "List bridges and their states",
		Long: "Lists the bridges of the connected node. A bridge has one of these states:\n\n" +
			"  connected   the bridge is working\n" +
			"  stalled     the bridge is connected, but one side is not accepting messages\n" +
			"  connecting  a connection attempt is in progress\n" +
			"  waiting     the bridge is waiting for its next connection attempt\n" +
			"  standby     another node, shown in the node column, runs the bridge\n" +
			"  stopped     the bridge was stopped\n" +
			"  removed     the settings no longer have the bridge, but its queue is left\n\n" +
			"The column \"buffer size\" shows the number of messages that are queued for the remote broker. Only\n" +
			"the node that runs the bridge reports its buffer size. The number of dropped messages is counted\n" +
			"separately on each node, from the time that the node started. \"set aside\" counts the messages that the\n" +
			"remote broker has refused. They stay in the queue, and \"bridge start\" sends them again.",
		Example: "  mqadmin bridge show\n  mqadmin bridge show --all-nodes",
		Args:    kv.NoWords,
		RunE:    func(cmd *cobra.Command, _ []string) error { return showBridges(cmd.Context(), f) },
	}
	command.MarkPerDataNode(cmd)
	command.MarkReading(cmd)
	command.MarkMinor(cmd, "buffer max", "set aside", "error at", "since", "dropped by reason", "missing subscriptions", "buffer dropped msgs", "node", "endpoint")
	command.MarkHTTP(cmd)
	return cmd
}

func showBridges(ctx context.Context, f *command.Factory) error {
	resp, err := command.Ask(ctx, f, pb.NewBridgeServiceClient, pb.BridgeServiceClient.ShowBridges, &pb.ShowBridgesRequest{})
	if err != nil {
		return err
	}
	if resp.GetWitness() {
		f.Note("this node is a witness, which runs no bridges; to list those of the data nodes, add --all-nodes")
	}
	t := f.Table("name", "endpoint", "state", "since", "node", "buffer size", "buffer max", "buffer dropped msgs", "last error", "error at",
		"dropped by reason", "missing subscriptions", "set aside")
	for _, b := range resp.GetBridges() {
		limit := any(b.GetMaxWaiting())
		if b.GetMaxWaiting() == 0 {
			limit = "unlimited"
		}
		err := t.Row(b.GetName(), b.GetEndpoint(), b.GetState(), convertTime(b.GetSince()), b.GetNode(), b.GetWaiting(), limit, b.GetDropped(),
			b.GetError(), convertTime(b.GetErrorTime()), formatLosses(b), formatMissing(b), b.GetSetAside())
		if err != nil {
			return err
		}
	}
	return t.Close()
}

// formatLosses returns a cell such as "expired=2, refused=1".
func formatLosses(b *pb.Bridge) string {
	var list []string
	for _, l := range b.GetLosses() {
		list = append(list, fmt.Sprintf("%s=%d", l.GetReason(), l.GetMessages()))
	}
	return strings.Join(list, ", ")
}

// formatMissing returns a cell with the unconfirmed subscriptions and their errors.
func formatMissing(b *pb.Bridge) string {
	var list []string
	for _, s := range b.GetMissingSubscriptions() {
		list = append(list, fmt.Sprintf("%s (%s)", s.GetFilter(), cmp.Or(s.GetError(), "pending")))
	}
	return strings.Join(list, ", ")
}

// convertTime is a cell for a time that may be missing.
func convertTime(t *timestamppb.Timestamp) any {
	if t == nil {
		return ""
	}
	return t.AsTime().Truncate(time.Second)
}

func newBridgeStart(f *command.Factory) *cobra.Command {
	var name string
	cmd := &cobra.Command{
		Use:   "start",
		Short: "Start or reconnect bridges",
		Long: "Reconnects all bridges of this node, or only the bridge that you name. Stopped bridges are started again,\n" +
			"and the messages that were set aside are sent again.",
		Example: "  mqadmin bridge start\n  mqadmin bridge start name=hq",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return command.Do(cmd.Context(), f, "VerneMQ Bridges restarted.", pb.NewBridgeServiceClient, pb.BridgeServiceClient.StartBridge,
				&pb.StartBridgeRequest{Name: name})
		},
	}
	kv.Bind(cmd, kv.Arg{Key: "name", Value: &name, Usage: "name of the bridge (default: all bridges)", Bare: true, Complete: completeBridges(f)})
	command.MarkPerDataNode(cmd)
	command.MarkChanging(cmd)
	command.MarkHTTP(cmd, "name")
	return cmd
}

func newBridgeStop(f *command.Factory) *cobra.Command {
	var name string
	cmd := &cobra.Command{
		Use:   "stop",
		Short: "Stop a bridge",
		Long: "Stops a bridge on this node until you start it again or restart the broker. If the same bridge is\n" +
			"configured on another node, the other node takes over the bridge. Use --all-nodes to stop the bridge on\n" +
			"every node. Messages are queued while the bridge is stopped.",
		Example: "  mqadmin bridge stop name=hq --all-nodes",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return command.Do(cmd.Context(), f, "Done", pb.NewBridgeServiceClient, pb.BridgeServiceClient.StopBridge, &pb.StopBridgeRequest{Name: name})
		},
	}
	kv.Bind(cmd, kv.Arg{Key: "name", Value: &name, Usage: "name of the bridge", Required: true, Complete: completeBridges(f)})
	command.MarkPerDataNode(cmd)
	command.MarkChanging(cmd)
	command.MarkHTTP(cmd, "name")
	return cmd
}
