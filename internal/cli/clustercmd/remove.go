package clustercmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

func newRemove(f *command.Factory) *cobra.Command {
	var node string
	cmd := &cobra.Command{
		Use:   "remove",
		Short: "Remove a node permanently, after showing what would be lost",
		Long: "Removes a node from the cluster permanently. The command first shows which data would be lost, and\n" +
			"asks for confirmation. When you run the command from a script, you must confirm with --yes.\n\n" +
			"A running node disconnects its clients, moves its queues to the other nodes, and stops. If a removed\n" +
			"node is started again, it refuses clients until you run \"cluster join\" and \"node uncordon\" on it.\n\n" +
			"If the node is down, the other nodes take over its durable sessions. The messages that were\n" +
			"queued on it are recovered from their second copy. Messages that have no second copy are lost. The\n" +
			"command removes a node only if a majority of the remaining nodes are running.",
		Example: "  mqadmin cluster remove node=VerneMQ@192.168.100.124 --dry-run\n  mqadmin cluster remove node=VerneMQ@192.168.100.124 --yes",
		RunE:    func(cmd *cobra.Command, _ []string) error { return remove(cmd.Context(), f, node) },
	}
	kv.Bind(cmd, kv.Arg{Key: "node", Usage: "name of the node to remove", Value: &node, Required: true, Bare: true, Complete: f.NodeNames()})
	command.MarkDestructive(cmd)
	command.MarkHTTP(cmd)
	return cmd
}

func remove(ctx context.Context, f *command.Factory, node string) error {
	r, err := callRemove(ctx, f, &pb.RemoveNodeRequest{Node: node, DryRun: true})
	if err != nil {
		return err
	}
	var down map[string]*pb.Member
	if r.GetChanged() && !r.GetRunning() {
		if down, err = fetchDownMembers(ctx, f); err != nil {
			return err
		}
	}
	member, storedCopies := down[r.GetNode()], describeStoredCopies(r.GetNode(), down)
	if r.GetChanged() && !f.DryRun {
		if !f.Yes && (!f.IO.InTTY || !f.IO.OutTTY) {
			return command.Usage("%s. Add --yes to confirm", describeRemoval(r, member)+storedCopies)
		}
		if err := f.Confirm(describeRemoval(r, member) + storedCopies + ". Continue?"); err != nil {
			return err
		}
		if r, err = callRemove(ctx, f, &pb.RemoveNodeRequest{Node: node, AcceptLoss: !r.GetRunning()}); err != nil {
			return err
		}
	}
	f.SetChanged(r.GetChanged())
	var queued any // unknown for a node that is down
	if r.GetRunning() {
		queued = r.GetQueuedMessages()
	}
	return f.Summary(describeRemoval(r, member)+storedCopies,
		command.Figure{Name: "node", Value: r.GetNode()}, command.Figure{Name: "changed", Value: r.GetChanged()}, command.Figure{Name: "dry_run", Value: f.DryRun},
		command.Figure{Name: "running", Value: r.GetRunning()}, command.Figure{Name: "clients", Value: r.GetClients()},
		command.Figure{Name: "durable_sessions", Value: r.GetDurableSessions()}, command.Figure{Name: "queued_messages", Value: queued})
}

func callRemove(ctx context.Context, f *command.Factory, req *pb.RemoveNodeRequest) (*pb.RemoveResult, error) {
	resp, err := command.RunJob(ctx, f, pb.NewMaintenanceServiceClient, pb.MaintenanceServiceClient.RemoveNode, req,
		func(report *command.Progress, resp *pb.RemoveNodeResponse) {
			if p := resp.GetProgress(); p != nil {
				report.Report(leaveLine(p), leaveBars(p)...)
			}
		})
	return resp.GetResult(), err
}

// describeRemoval returns the effect of a removal. member has the state of the second copy of a node that is down, and may be nil.
func describeRemoval(r *pb.RemoveResult, member *pb.Member) string {
	sessions := human.Count(r.GetDurableSessions(), "durable session")
	switch {
	case !r.GetChanged():
		return fmt.Sprintf("Nothing changed: %s is not in the cluster, whose nodes are %s", r.GetNode(), strings.Join(r.GetMembers(), ", "))
	case r.GetWitness() && len(r.GetRemainingWitnesses()) > 0:
		return command.Tense(r.GetDryRun(), "Removed", "Would remove") + " the witness " + r.GetNode() +
			". The cluster still has a witness: " + strings.Join(r.GetRemainingWitnesses(), ", ")
	case r.GetWitness():
		return command.Tense(r.GetDryRun(), "Removed", "Would remove") + " the witness " + r.GetNode() +
			". Without a witness, the allow_*_during_netsplit settings apply again"
	case r.GetRunning():
		return fmt.Sprintf(command.Tense(r.GetDryRun(), "Removed %s: disconnected %s, and moved %s with %s", "Would remove %s, disconnect %s, and move %s with %s"),
			r.GetNode(), human.Count(r.GetClients(), "client"), sessions, human.Count(r.GetQueuedMessages(), "queued message"))
	}
	removal := fmt.Sprintf(command.Tense(r.GetDryRun(), "Removed %s, which is down: ", "Would remove %s, which is down: "), r.GetNode())
	if rescue := describeRescue(member, r.GetDurableSessions()); rescue != "" {
		return removal + rescue
	}
	loss := fmt.Sprintf(command.Tense(r.GetDryRun(), "the messages queued on it for %s are lost", "the messages queued on it for %s would be lost"), sessions)
	if member.GetCopyState() == pb.CopyState_COPY_STATE_HOLDER_DOWN {
		loss += fmt.Sprintf(" unless %s, which holds their second copy, comes back", member.GetCopyHolder())
	}
	return removal + loss
}
