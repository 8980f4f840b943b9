package groupcmd

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

func newPurge(f *command.Factory) *cobra.Command {
	var messageTopic, until string
	var t target
	cmd := &cobra.Command{
		Use:   "purge",
		Short: "Delete the waiting and the retrying jobs",
		Long: "Deletes the jobs that wait for a member or for a retry on all nodes, and counts them as dropped.\n" +
			"Dead letters and the jobs that members hold are kept. To take back the jobs of a member first, use\n" +
			"\"group release\". To end jobs without counting a loss, use \"job cancel\".",
		Example: "  mqadmin group purge name=billing\n  mqadmin group purge name=billing message-topic=jobs/test/#",
		RunE: func(cmd *cobra.Command, _ []string) error {
			s, err := groupspec.SelectorText{MessageTopic: messageTopic, Until: until}.Parse(time.Now())
			if err != nil {
				return explainFieldError(err)
			}
			return jobChange{
				question: fmt.Sprintf("Purge the group %q?", t.name),
				call: func(ctx context.Context, c pb.GroupServiceClient, isDryRun bool) (effectResponse, error) {
					return c.PurgeGroup(ctx, &pb.PurgeGroupRequest{
						Name: t.name, Topic: t.topic, Mountpoint: t.mountpoint, MessageTopic: s.MessageTopic, Until: s.Until, DryRun: isDryRun,
					})
				},
			}.run(cmd.Context(), f)
		},
	}
	bindArgs(cmd, append(t.listArgs(f, "name"),
		kv.Arg{Key: "message-topic", Usage: "filter for the topic of the job (default: all)", Value: &messageTopic}, newUntilArg(&until))...)
	command.MarkDestructive(cmd)
	return cmd
}

// newUntilArg returns the argument that keeps a command from the jobs that its caller has not seen.
func newUntilArg(value *string) kv.Arg {
	return kv.Arg{Key: "until", Usage: "only jobs accepted before this time, such as 2h or 2026-05-17T08:00:00Z", Value: value}
}

func newMove(f *command.Factory) *cobra.Command {
	var t target
	var to, toTopic, until string
	cmd := &cobra.Command{
		Use:   "move",
		Short: "Give the waiting jobs to another group",
		Long: "Moves the jobs that wait for a member or for a retry to another group in the same mountpoint. Dead\n" +
			"letters and the jobs that members hold stay. So does a job whose topic does not match the filter of\n" +
			"the other group, because its workers would not handle it.\n\n" +
			"If the other group is full, the command waits for room as long as that group has workers. There is\n" +
			"no time limit, unless you set --timeout.\n\n" +
			"To change the topic of a group, declare the new group, move the jobs, and delete the old group.",
		Example: "  mqadmin group move name=billing to=invoices\n  mqadmin group move name=billing topic=jobs to=billing to-topic=jobs/#",
		RunE: func(cmd *cobra.Command, _ []string) error {
			s, err := groupspec.SelectorText{Until: until}.Parse(time.Now())
			if err != nil {
				return explainFieldError(err)
			}
			return jobChange{
				question:  fmt.Sprintf("Move the jobs of the group %q to %q?", t.name, to),
				unchanged: "Nothing was moved", reason: "the group has no waiting job that the other group could take",
				call: func(ctx context.Context, c pb.GroupServiceClient, isDryRun bool) (effectResponse, error) {
					return c.MoveJobs(ctx, &pb.MoveJobsRequest{
						Name: t.name, Topic: t.topic, Mountpoint: t.mountpoint, To: to, ToTopic: toTopic, Until: s.Until, DryRun: isDryRun,
					})
				},
			}.run(cmd.Context(), f)
		},
	}
	bindArgs(cmd, append(t.listArgs(f, "name"),
		kv.Arg{Key: "to", Usage: "name of the group that receives the jobs", Value: &to, Required: true, Complete: completeNames(f)},
		kv.Arg{Key: "to-topic", Usage: "its topic filter, if several other groups have that name", Value: &toTopic}, newUntilArg(&until))...)
	command.MarkDestructive(cmd)
	return cmd
}

func newRelease(f *command.Factory) *cobra.Command {
	var t target
	var clientID string
	cmd := &cobra.Command{
		Use:   "release",
		Short: "Take back all jobs that one worker holds",
		Long: "Takes the jobs of the group from a hung or offline worker, and closes the worker's connection. A\n" +
			"client that holds no job of the group stays connected.\n\n" +
			"QoS 1 jobs return to the group. A job that the worker may have received with QoS 2 becomes a dead\n" +
			"letter with the reason operator, because MQTT forbids giving it to another worker. Check whether\n" +
			"its work was done before you replay it.",
		Example: "  mqadmin group release name=billing client-id=worker-3",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return jobChange{
				question:  fmt.Sprintf("Take back the jobs of %q?", clientID),
				unchanged: "Nothing was released", reason: fmt.Sprintf("the client %q holds no job of the group", clientID), isQuick: true,
				call: func(ctx context.Context, c pb.GroupServiceClient, isDryRun bool) (effectResponse, error) {
					return c.ReleaseJobs(ctx, &pb.ReleaseJobsRequest{Name: t.name, Topic: t.topic, Mountpoint: t.mountpoint, ClientId: clientID, DryRun: isDryRun})
				},
			}.run(cmd.Context(), f)
		},
	}
	bindArgs(cmd, append(t.listArgs(f, "name"), kv.Arg{Key: "client-id", Usage: "client id of the worker", Value: &clientID, Required: true})...)
	command.MarkDestructive(cmd)
	return cmd
}

// effectResponse is the response of a call that changes jobs.
type effectResponse interface{ GetEffect() *pb.Effect }

// longestChange is a deadline for the broker, which ends most calls without one after a minute.
const longestChange = 30 * 24 * time.Hour

// jobChange is a command that deletes or moves jobs or dead letters.
type jobChange struct {
	// question asks for confirmation, unless it is empty.
	question string
	// unchanged replaces "Done" if the call has changed nothing, and reason explains it. Both may be empty.
	unchanged, reason string
	// isQuick: the default of --timeout applies, because the time does not depend on the backlog.
	isQuick bool
	call    func(ctx context.Context, c pb.GroupServiceClient, isDryRun bool) (effectResponse, error)
	// callService replaces call for a method of another service.
	callService func(ctx context.Context, conn grpc.ClientConnInterface, isDryRun bool) (effectResponse, error)
	// check returns the error for a complete answer that falls short of the command's goal. It may be nil.
	check func(effectResponse) error
}

// run asks for confirmation, makes the call, and prints its result.
func (c jobChange) run(ctx context.Context, f *command.Factory) error {
	if err := c.confirm(ctx, f); err != nil {
		return err
	}
	resp, err := c.send(ctx, f, false)
	if err != nil {
		return f.PrintEffect("Done", nil, err)
	}
	effect := resp.GetEffect()
	if r, ok := resp.(interface{ GetFailures() []*pb.NodeFailure }); ok && len(r.GetFailures()) > 0 {
		return f.PrintPartialEffect(effect, r.GetFailures())
	}
	if c.check != nil {
		if err := c.check(resp); err != nil {
			f.NoteChanges(effect.GetCounts())
			return err
		}
	}
	if c.unchanged != "" && effect != nil && !effect.GetChanged() {
		f.NoteWarnings(effect.GetWarnings())
		return f.Unchanged(c.unchanged, c.reason)
	}
	return f.PrintEffect("Done", effect, nil)
}

// confirm puts the numbers of a dry run into the question.
func (c jobChange) confirm(ctx context.Context, f *command.Factory) error {
	if c.question == "" || !f.AsksFirst() {
		return nil
	}
	preview, err := c.send(command.Unrecorded(ctx), f, true)
	switch {
	case command.IsGoalReached(err):
		return f.Confirm(c.question)
	case err != nil:
		return err
	}
	return f.ConfirmEffect(c.question, preview.GetEffect())
}

func (c jobChange) send(ctx context.Context, f *command.Factory, isDryRun bool) (effectResponse, error) {
	limit := f.LongContext
	if c.isQuick {
		limit = f.Context
	}
	ctx, cancel := limit(ctx)
	defer cancel()
	ctx, cancelCall := context.WithTimeout(ctx, longestChange)
	defer cancelCall()
	conn, err := f.Conn(ctx)
	if err != nil {
		return nil, err
	}
	if c.callService != nil {
		return c.callService(ctx, conn, isDryRun)
	}
	return c.call(ctx, pb.NewGroupServiceClient(conn), isDryRun)
}
