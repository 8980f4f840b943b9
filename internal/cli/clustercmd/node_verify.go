package clustercmd

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

const (
	// repairTimeout is how long the command waits for a repair unless --timeout is given.
	repairTimeout = time.Minute
	repairPoll    = time.Second
)

func newVerify(f *command.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "verify",
		Short: "Check the files of a node for damage",
		Long: "Reads the node's metadata, its message store and the second copies that it holds at full speed, and\n" +
			"verifies their checksums. The node does the same slowly in the background; see disk.scrub_interval.\n\n" +
			"The node repairs any damage by itself. Unless only a second copy or a journal is damaged, it\n" +
			"restarts for that and disconnects its clients. The command waits for the repair until --timeout, or\n" +
			"for one minute by default. It exits with code 8 if damage remains, or if the disk cannot read a file.\n" +
			"To see whether a repair has lost messages, run \"losses show\".",
		Example: "  mqadmin node verify\n  mqadmin node verify --timeout 30m",
		Args:    kv.NoWords,
		RunE:    func(cmd *cobra.Command, _ []string) error { return verifyNode(cmd.Context(), f) },
	}
	command.MarkOneNode(cmd)
	command.MarkHTTP(cmd)
	return cmd
}

func verifyNode(ctx context.Context, f *command.Factory) error {
	ctx, cancel := f.LongContext(ctx)
	defer cancel()
	first, err := verifyParts(ctx, f, nil)
	if err != nil {
		return err
	}
	failed := awaitRepair(ctx, f, first)
	t := f.Table("Part", "State")
	for _, p := range first.GetParts() {
		if err := t.Row(p.GetName(), describePartState(p, failed)); err != nil {
			return err
		}
	}
	if err := t.Close(); err != nil || len(failed) == 0 {
		return err
	}
	var problems []string
	for _, p := range failed {
		problems = append(problems, p.GetName()+": "+p.GetProblem())
	}
	return command.CheckFailed("the files of " + first.GetNode() + " are not intact: " + strings.Join(problems, "; "))
}

func verifyParts(ctx context.Context, f *command.Factory, names []string) (*pb.VerifyResult, error) {
	resp, err := command.RunJob(ctx, f, pb.NewStorageServiceClient, pb.StorageServiceClient.VerifyNode, &pb.VerifyNodeRequest{Parts: names},
		func(report *command.Progress, resp *pb.VerifyNodeResponse) {
			if p := resp.GetProgress(); p.GetTotalBytes() > 0 && f.IO.ErrTTY && names == nil {
				report.Report("Verifying", command.Bar{Name: "bytes", Done: p.GetDoneBytes(), Total: p.GetTotalBytes()})
			}
		})
	return resp.GetResult(), err
}

func listFailed(r *pb.VerifyResult) []*pb.VerifiedPart {
	return slices.DeleteFunc(slices.Clone(r.GetParts()), func(p *pb.VerifiedPart) bool { return p.GetProblem() == "" })
}

// awaitRepair verifies the failed parts again until none is damaged or the time is up, and returns those that still fail.
func awaitRepair(ctx context.Context, f *command.Factory, first *pb.VerifyResult) []*pb.VerifiedPart {
	failed, began, report := listFailed(first), time.Now(), f.Progress()
	defer report.Close()
	_, hasDeadline := ctx.Deadline()
	for slices.ContainsFunc(failed, (*pb.VerifiedPart).GetDamaged) && (hasDeadline || time.Since(began) < repairTimeout) {
		var names []string
		for _, p := range failed {
			names = append(names, p.GetName())
		}
		report.Report("Waiting for the repair of: " + strings.Join(names, ", "))
		if !cadence.Pause(ctx, repairPoll) {
			break
		}
		if r, err := verifyParts(ctx, f, names); err == nil && r.GetNode() == first.GetNode() { // a node that restarts does not answer
			failed = listFailed(r)
		}
	}
	return failed
}

func describePartState(first *pb.VerifiedPart, failed []*pb.VerifiedPart) string {
	switch i := slices.IndexFunc(failed, func(p *pb.VerifiedPart) bool { return p.GetName() == first.GetName() }); {
	case i >= 0 && failed[i].GetDamaged():
		return "damaged"
	case i >= 0:
		return "unreadable"
	case first.GetDamaged():
		return "repaired"
	}
	return "intact"
}

func newReleaseHeld(f *command.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "release-held",
		Short: "Continue without waiting for a missing node",
		Long: "Tells a node that the nodes which it cannot reach are down. The node accepts clients, delivers its\n" +
			"old jobs and QoS 2 messages, takes over the work of the missing node, and lets groups with the\n" +
			"policy by_topic continue. The command names each wait that it may not end.\n\n" +
			"Work that the missing node has done may be done again, and its jobs may arrive after newer ones.\n" +
			"Its clean sessions count as ended. If it is still running behind a network cut, both nodes do\n" +
			"the same jobs. If you can, start that node or repair the network instead.",
		Example: "  mqadmin node release-held --dry-run\n  mqadmin node release-held",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			r, err := command.Ask(cmd.Context(), f, pb.NewMaintenanceServiceClient, pb.MaintenanceServiceClient.ReleaseHeldWork, &pb.ReleaseHeldWorkRequest{})
			if err != nil {
				return err
			}
			f.SetChanged(r.GetChanged())
			for _, w := range r.GetRemaining() {
				reason := cmp.Or(w.GetObstacle(), "it has not ended yet, so repeat the command if it lasts")
				f.Note("warning: %s This command does not end that wait: %s. %s", w.GetText(), reason, w.GetHelp())
			}
			return f.Summary(describeRelease(r), listFigures(r)...)
		},
	}
	command.MarkChanging(cmd)
	command.MarkOneNode(cmd)
	command.MarkHTTP(cmd)
	return cmd
}

func describeRelease(r *pb.ReleaseHeldWorkResponse) string {
	verb := command.Tense(r.GetDryRun(), "Released", "Would release")
	var subjects, awaited []string
	for _, w := range r.GetReleased() {
		subjects = append(subjects, w.GetSubject())
		if node := cmp.Or(w.GetAwaitedNode(), "its former cluster"); !slices.Contains(awaited, node) {
			awaited = append(awaited, node)
		}
	}
	switch hasRemaining := len(r.GetRemaining()) > 0; {
	case subjects != nil:
		return verb + " the work that " + r.GetNode() + " held back for " + strings.Join(awaited, " and ") + ": " + strings.Join(subjects, "; ")
	case r.GetChanged() && hasRemaining:
		return r.GetNode() + " has begun to release its work, but has not finished yet"
	case hasRemaining:
		return "Nothing changed: " + r.GetNode() + " has no wait that this command may end"
	}
	return "Nothing changed: " + r.GetNode() + " holds no work back"
}
