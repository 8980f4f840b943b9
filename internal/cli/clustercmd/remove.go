package clustercmd

import (
	"context"
	"fmt"
	"strings"
	"time"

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

func newReplace(f *command.Factory) *cobra.Command {
	var node string
	cmd := &cobra.Command{
		Use:   "replace",
		Short: "Bring back a node that has a new disk",
		Long: "Brings back a node that has lost its data. First start its broker with the same configuration and an\n" +
			"empty data directory. Then run this command on any node, including that one.\n\n" +
			"The command shows what it will recover and what is lost, and asks for confirmation. When you run it\n" +
			"from a script, you must confirm with --yes. It then gives up the previous disk, recovers the node's\n" +
			"sessions, messages and jobs from their second copy, and joins the node again. Clients of the other\n" +
			"nodes stay connected. It never removes another node that is down.\n\n" +
			"Afterwards, \"node safe-to-stop --wait\" returns when all messages are on two disks again.",
		Example: "  mqadmin cluster replace node=VerneMQ@192.168.100.124 --dry-run\n  mqadmin cluster replace node=VerneMQ@192.168.100.124 --yes",
		RunE:    func(cmd *cobra.Command, _ []string) error { return replace(cmd.Context(), f, node) },
	}
	kv.Bind(cmd, kv.Arg{Key: "node", Usage: "name of the node with the new disk", Value: &node, Required: true, Bare: true, Complete: f.NodeNames()})
	command.MarkDestructive(cmd)
	command.MarkHTTP(cmd)
	return cmd
}

func replace(ctx context.Context, f *command.Factory, node string) error {
	r, err := callReplace(ctx, f, &pb.ReplaceNodeRequest{Node: node, DryRun: true})
	if err != nil {
		return err
	}
	if r.GetChanged() && !f.DryRun {
		if !f.Yes && !f.AsksFirst() {
			return command.Usage("%s. Add --yes to confirm", describeReplacement(r))
		}
		f.Note("%s.", describeReplacement(r))
		if err := f.Confirm("Continue?"); err != nil {
			return err
		}
		if r, err = callReplace(ctx, f, &pb.ReplaceNodeRequest{Node: node}); err != nil {
			return err
		}
	}
	f.SetChanged(r.GetChanged())
	var messages, jobs, deadLetters any // unknown unless the copy was counted
	if c := r.GetRecovered(); c != nil {
		messages, jobs, deadLetters = c.GetMessages(), c.GetJobs(), c.GetDeadLetters()
	}
	return f.Summary(describeReplacement(r),
		command.Figure{Name: "node", Value: r.GetNode()}, command.Figure{Name: "changed", Value: r.GetChanged()}, command.Figure{Name: "dry_run", Value: f.DryRun},
		command.Figure{Name: "durable_sessions", Value: r.GetDurableSessions()}, command.Figure{Name: "messages", Value: messages},
		command.Figure{Name: "jobs", Value: jobs}, command.Figure{Name: "dead_letters", Value: deadLetters})
}

func callReplace(ctx context.Context, f *command.Factory, req *pb.ReplaceNodeRequest) (*pb.ReplaceResult, error) {
	resp, err := command.RunJob(ctx, f, pb.NewMaintenanceServiceClient, pb.MaintenanceServiceClient.ReplaceNode, req,
		func(report *command.Progress, resp *pb.ReplaceNodeResponse) {
			if step := resp.GetStep(); step != "" {
				report.Report(step)
			}
		})
	return resp.GetResult(), err
}

// describeReplacement returns the plan of a dry run, or the outcome.
func describeReplacement(r *pb.ReplaceResult) string {
	isPlan := r.GetDryRun()
	switch {
	case !r.GetChanged():
		return "Nothing changed: " + r.GetNode() + " is a running member"
	case r.GetLoss() == pb.ReplaceLoss_REPLACE_LOSS_UNSPECIFIED:
		return command.Tense(isPlan, "Joined ", "Would join ") + r.GetNode() + ", whose previous disk was already given up"
	case r.GetWitness():
		return command.Tense(isPlan, "Replaced", "Would replace") + " the witness " + r.GetNode() + ". It had no sessions or messages, so nothing is lost"
	}
	text := fmt.Sprintf(command.Tense(isPlan, "Replaced %s, and recovered %s", "Would replace %s, and recover %s"),
		r.GetNode(), human.Count(r.GetDurableSessions(), "durable session"))
	if c := r.GetRecovered(); c != nil {
		text += fmt.Sprintf(", %s, %s and %s", human.Count(c.GetMessages(), "queued message"),
			human.Count(c.GetJobs(), "job"), human.Count(c.GetDeadLetters(), "dead letter"))
	} else if r.GetCopyHolder() != "" {
		text += " and an unknown number of messages and jobs"
	}
	if r.GetCopyHolder() != "" {
		text += " from the second copy on " + r.GetCopyHolder()
	}
	if r.GetRecovering() {
		text += ", which is still passing some of them on"
	}
	return text + ". " + describeLoss(r.GetLoss())
}

func describeLoss(loss pb.ReplaceLoss) string {
	switch loss {
	case pb.ReplaceLoss_REPLACE_LOSS_NONE:
		return "No acknowledged message is lost"
	case pb.ReplaceLoss_REPLACE_LOSS_IF_CUT_OFF:
		return "The copy was current, so messages are lost only if the node accepted them while it was cut off"
	case pb.ReplaceLoss_REPLACE_LOSS_COPY_BEHIND:
		return "The copy was behind, so newer messages and jobs are lost, and others may arrive twice"
	default:
		return "There is no second copy, so all messages and jobs on the previous disk are lost"
	}
}

// showRecoveryPlan shows the consequences of continuing without a majority, and returns the question for
// confirmation.
func showRecoveryPlan(ctx context.Context, f *command.Factory, node string) (question string, err error) {
	plan, err := command.Ask(ctx, f, pb.NewClusterServiceClient, pb.ClusterServiceClient.PlanRecovery, &pb.PlanRecoveryRequest{Node: node})
	if err != nil {
		return "", err
	}
	down, err := fetchDownMembers(ctx, f)
	if err != nil {
		return "", err
	}
	var lost []string
	for _, m := range plan.GetLost() {
		lost = append(lost, m.GetNode())
		f.Note("%s", lostLine(m, down[m.GetNode()]))
	}
	if plan.GetComplete() {
		f.Note("the metadata is complete: the remaining nodes have every change that the cluster committed")
	} else {
		f.Note("the metadata may lack the latest changes, because those changes may be stored only on the unreachable nodes")
	}
	return fmt.Sprintf("The cluster will consist of %s, without %s. Continue?", strings.Join(plan.GetMembers(), ", "), strings.Join(lost, ", ")), nil
}

// lostLine describes the data that is lost with a member, unless its disk comes back. member has the state of its
// second copy, and may be nil.
func lostLine(m *pb.LostMember, member *pb.Member) string {
	line := m.GetNode() + " has been unreachable"
	if at := m.GetLastContact(); at != nil {
		line += " since " + at.AsTime().UTC().Format(time.RFC3339)
	}
	if m.GetSessions() == 0 {
		return line + "; it has no durable sessions, and its jobs are lost unless a remaining node has their second copy"
	}
	if rescue := describeRescue(member, uint64(max(m.GetSessions(), 0))); rescue != "" {
		return line + "; " + rescue
	}
	if n := m.GetSessions(); n != 1 {
		return fmt.Sprintf("%s; the messages that it queued for %d durable sessions are lost unless you recover its disk", line, n)
	}
	return line + "; the messages that it queued for 1 durable session are lost unless you recover its disk"
}
