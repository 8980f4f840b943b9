// Package bridgecmd has the commands about bridges to other brokers.
package bridgecmd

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

// New returns the command "bridge".
func New(f *command.Factory) *cobra.Command {
	return command.NewGroup("bridge", "Show, start and stop bridges to other brokers",
		"A bridge sends messages to another broker and takes messages from there. All members of a cluster may have the same one\n"+
			"in their configuration: one of them runs it. Bridges are set up with vmq_bridge.tcp.NAME and vmq_bridge.ssl.NAME, in the\n"+
			"configuration file or with set.",
		"  mqadmin bridge show\n  mqadmin bridge stop name=hq",
		newShow(f), newStart(f), newStop(f))
}

func names(f *command.Factory) func(context.Context) []string {
	return func(ctx context.Context) []string {
		resp := command.Peek(ctx, f, pb.NewBridgeServiceClient, pb.BridgeServiceClient.ShowBridges, &pb.ShowBridgesRequest{})
		var out []string
		for _, b := range resp.GetBridges() {
			out = append(out, b.GetName())
		}
		return out
	}
}

func newShow(f *command.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "show",
		Short: "Tell how they are",
		Long: "State is connected, stalled (connected, but one side accepts no messages), connecting, waiting (until the next attempt),\n" +
			"standby (another member runs the bridge, see Node) or stopped. Buffer size counts the messages that wait for the remote\n" +
			"broker; only the member that runs the bridge knows it. Each member counts the messages that it has dropped since its start.",
		Example: "  mqadmin bridge show\n  mqadmin bridge show --all",
		Args:    kv.NoWords,
		RunE:    func(cmd *cobra.Command, _ []string) error { return show(cmd.Context(), f) },
	}
	command.MarkPerNode(cmd)
	command.MarkReading(cmd)
	return cmd
}

func show(ctx context.Context, f *command.Factory) error {
	resp, err := command.Ask(ctx, f, pb.NewBridgeServiceClient, pb.BridgeServiceClient.ShowBridges, &pb.ShowBridgesRequest{})
	if err != nil {
		return err
	}
	t := f.Table("name", "endpoint", "state", "since", "node", "buffer size", "buffer max", "buffer dropped msgs", "last error", "error at",
		"dropped by reason", "missing subscriptions")
	for _, b := range resp.GetBridges() {
		limit := any(b.GetMaxWaiting())
		if b.GetMaxWaiting() == 0 {
			limit = "unlimited"
		}
		err := t.Row(b.GetName(), b.GetEndpoint(), b.GetState(), at(b.GetSince()), b.GetNode(), b.GetWaiting(), limit, b.GetDropped(),
			b.GetError(), at(b.GetErrorTime()), formatLosses(b), formatMissing(b))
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

// at is a cell for a time that may be missing.
func at(t *timestamppb.Timestamp) any {
	if t == nil {
		return ""
	}
	return t.AsTime().Truncate(time.Second)
}

func newStart(f *command.Factory) *cobra.Command {
	var name string
	cmd := &cobra.Command{
		Use:     "start",
		Short:   "Connect anew",
		Long:    "Lets all bridges of this member connect anew, or only one; those that were stopped, too.",
		Example: "  mqadmin bridge start\n  mqadmin bridge start name=hq",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return command.Do(cmd.Context(), f, "VerneMQ Bridges restarted.", pb.NewBridgeServiceClient, pb.BridgeServiceClient.StartBridge, &pb.StartBridgeRequest{Name: name})
		},
	}
	kv.Bind(cmd, kv.Arg{Key: "name", Value: &name, Usage: "only this one", Complete: names(f)})
	command.MarkPerNode(cmd)
	return cmd
}

func newStop(f *command.Factory) *cobra.Command {
	var name string
	cmd := &cobra.Command{
		Use:   "stop",
		Short: "End one",
		Long: "Ends a bridge on this member until it is started again or the broker stops. Another member that has it in its\n" +
			"configuration takes it over: --all stops it on all. Messages wait meanwhile.",
		Example: "  mqadmin bridge stop name=hq --all",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return command.Do(cmd.Context(), f, "Done", pb.NewBridgeServiceClient, pb.BridgeServiceClient.StopBridge, &pb.StopBridgeRequest{Name: name})
		},
	}
	kv.Bind(cmd, kv.Arg{Key: "name", Value: &name, Usage: "the bridge", Required: true, Complete: names(f)})
	command.MarkPerNode(cmd)
	return cmd
}
