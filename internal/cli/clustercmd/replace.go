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
