package groupcmd

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

func newFind(f *command.Factory) *cobra.Command {
	req := &pb.FindJobRequest{}
	cmd := &cobra.Command{
		Use:   "find",
		Short: "Say where the job with an ID is",
		Long: "Prints a row for each group that has the job, or a copy of it. The state is delayed, waiting,\n" +
			"with_worker, retrying, dead_letter or history. A job that is done is found only in a history.\n\n" +
			"The ID comes from the producer, the worker, \"trace topic\", or the column job_id of a dead letter.\n" +
			"The command reads all jobs, so name the group if another one has a large backlog. It can miss a job\n" +
			"that moves between nodes meanwhile.",
		Example: "  mqadmin group find id=00065a1b2c3d4e5f0123456789abcdef",
		RunE:    func(cmd *cobra.Command, _ []string) error { return findJob(cmd.Context(), f, req) },
	}
	kv.Bind(cmd,
		kv.Arg{Key: "id", Usage: "ID of the job, in 32 hexadecimal digits", Value: &req.Id, Required: true},
		kv.Arg{Key: "group", Usage: "name of the group to search (default: all)", Value: &req.Name, Complete: completeNames(f)})
	command.MarkReading(cmd)
	command.MarkHTTP(cmd, "id", "group")
	command.MarkMinor(cmd, "node", "attempts", "error")
	command.MarkWide(cmd, "group_topic", "mountpoint", "job_id", "topic", "dead_letter_id")
	return cmd
}

func findJob(ctx context.Context, f *command.Factory, req *pb.FindJobRequest) error {
	resp, err := command.Ask(ctx, f, pb.NewGroupServiceClient, pb.GroupServiceClient.FindJob, req)
	if err != nil {
		return err
	}
	t := f.Table("group", "group_topic", "mountpoint", "node", "state", "member", "attempts", "due_at", "reason", "error", "job_id", "topic", "dead_letter_id")
	for _, p := range resp.GetPlaces() {
		err := t.Row(output.OrNone(p.GetGroup()), output.OrNone(p.GetGroupTopic()), p.GetMountpoint(), p.GetNode(), p.GetState(), output.OrNone(p.GetMember()),
			p.GetAttempts(), output.Time(p.GetDueAt()), output.OrNone(p.GetReason()), output.OrNone(p.GetError()), p.GetJobId(), p.GetTopic(),
			output.OrNone(p.GetDeadLetterId()))
		if err != nil {
			return err
		}
	}
	notFound := "the job was not found; it is done, was dropped, or was never stored"
	if len(resp.GetFailures()) > 0 {
		notFound = "the nodes that have answered do not have the job; it may be waiting on a node that is missing"
	}
	return cmp.Or(f.CloseTable(t, notFound), command.PartialFailures(resp.GetFailures()))
}
