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
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// NewJob returns the command "job".
func NewJob(f *command.Factory) *cobra.Command {
	return command.NewGroup("job", "List, cancel and retry single jobs of a group",
		"A job is a message of a shared group. It keeps its ID in every state, and \"pub\", the REST API and the\n"+
			"producers return that ID. If you do not know the group of a job, use \"group find\".",
		"  mqadmin job show group=billing",
		newShowJobs(f), newCancelJobs(f), newRetryJobs(f))
}

const jobSelectionHelp = "A job is selected if it meets all given conditions. topic= identifies the group, and message-topic=\n" +
	"is a filter for the topics of the jobs. since= and until= apply to the time at which a job was\n" +
	"accepted. Each is a duration before now, such as 2h, or a time in RFC 3339. With conditions, the\n" +
	"command may have to read all jobs of the group, and all delayed messages."

// jobConditions selects jobs.
type jobConditions struct {
	target
	id, key, state, messageTopic, since, until string
}

func (c *jobConditions) listArgs(f *command.Factory, states []groupinfo.JobState) []kv.Arg {
	return append(c.target.listArgs(f, "group"),
		kv.Arg{Key: "id", Usage: "ID of one job, in 32 hexadecimal digits", Value: &c.id},
		kv.Arg{Key: "job-key", Usage: "key that the publisher has given the job", Value: &c.key},
		kv.Arg{Key: "state", Usage: "state of the job", Value: &c.state, Enum: groupspec.NameStates(states)},
		kv.Arg{Key: "message-topic", Usage: "filter for the topic of the job", Value: &c.messageTopic},
		kv.Arg{Key: "since", Usage: "accepted at this time or later, such as 2h or 2026-05-17T08:00:00Z", Value: &c.since},
		kv.Arg{Key: "until", Usage: "accepted before this time", Value: &c.until})
}

func (c *jobConditions) parseSelector() (groupspec.JobSelector, error) {
	s, err := groupspec.SelectorText{MessageTopic: c.messageTopic, Since: c.since, Until: c.until}.Parse(time.Now())
	return groupspec.JobSelector{
		ID: omitEmpty(c.id), Key: omitEmpty(c.key), State: omitEmpty(c.state), MessageTopic: s.MessageTopic, Since: s.Since, Until: s.Until,
	}, explainFieldError(err)
}

func omitEmpty(text string) *string {
	if text == "" {
		return nil
	}
	return &text
}

func (c *jobConditions) namesJob() bool { return c.id != "" || c.key != "" }

func newCancelJobs(f *command.Factory) *cobra.Command {
	var c jobConditions
	cmd := &cobra.Command{
		Use:   "cancel",
		Short: "End jobs before a worker gets them",
		Long: "Ends the selected jobs that are delayed, waiting or retrying. They count as cancelled, and not as a\n" +
			"loss. A delayed message is cancelled for all of its receivers.\n\n" +
			"A job that a worker has been sent has begun, and stays. The command says so, and exits with 8 if you\n" +
			"have named that job with id= or job-key=.\n\n" + jobSelectionHelp,
		Example: "  mqadmin job cancel group=billing job-key=order-4711\n  mqadmin job cancel group=billing message-topic=jobs/test/# until=1h",
		RunE:    func(cmd *cobra.Command, _ []string) error { return cancelJobs(cmd.Context(), f, c) },
	}
	bindArgs(cmd, c.listArgs(f, groupspec.CancelledStates())...)
	command.MarkDestructive(cmd)
	return cmd
}

func cancelJobs(ctx context.Context, f *command.Factory, c jobConditions) error {
	s, err := c.parseSelector()
	if err != nil {
		return err
	}
	if c == (jobConditions{target: c.target}) {
		return command.Usage("give id=, job-key= or another condition; to cancel all jobs, use message-topic=#")
	}
	return jobChange{
		question:  fmt.Sprintf("Cancel the selected jobs of the group %q?", c.name),
		unchanged: "Nothing was cancelled", reason: "no selected job is delayed, waiting or retrying",
		callService: func(ctx context.Context, conn grpc.ClientConnInterface, isDryRun bool) (effectResponse, error) {
			return pb.NewJobServiceClient(conn).CancelJobs(ctx, &pb.CancelJobsRequest{
				Name: c.name, Topic: c.topic, Mountpoint: c.mountpoint, DryRun: isDryRun,
				Id: s.ID, JobKey: s.Key, State: s.State, MessageTopic: s.MessageTopic, Since: s.Since, Until: s.Until,
			})
		},
		check: func(resp effectResponse) error {
			if r, _ := resp.(*pb.CancelJobsResponse); r.GetBegun() == 0 || !c.namesJob() {
				return nil
			}
			return &command.Failure{
				Code: command.ExitCheck, Reason: "JOB_HAS_BEGUN", Message: "the job has begun, and was not cancelled",
				Hint: `"job show" names its worker; if the attempt fails, the job can be cancelled while it is retrying`,
			}
		},
	}.run(ctx, f)
}

func newRetryJobs(f *command.Factory) *cobra.Command {
	var c jobConditions
	cmd := &cobra.Command{
		Use:   "retry",
		Short: "Give failed jobs their next attempt now",
		Long: "Ends the pause of the selected jobs that wait for a retry, or of all in the group. They keep their\n" +
			"number of attempts. With state=dead_letter, the command replays the selected dead letters instead, as\n" +
			"\"dead-letter replay\" does. That can repeat work which is done.\n\n" + jobSelectionHelp,
		Example: "  mqadmin job retry group=billing\n  mqadmin job retry group=billing job-key=order-4711 state=dead_letter",
		RunE: func(cmd *cobra.Command, _ []string) error {
			s, err := c.parseSelector()
			if err != nil {
				return err
			}
			return jobChange{
				unchanged: "Nothing was retried", reason: "no selected job waits for a retry",
				callService: func(ctx context.Context, conn grpc.ClientConnInterface, isDryRun bool) (effectResponse, error) {
					return pb.NewJobServiceClient(conn).RetryJobs(ctx, &pb.RetryJobsRequest{
						Name: c.name, Topic: c.topic, Mountpoint: c.mountpoint, DryRun: isDryRun,
						Id: s.ID, JobKey: s.Key, State: s.State, MessageTopic: s.MessageTopic, Since: s.Since, Until: s.Until,
					})
				},
			}.run(cmd.Context(), f)
		},
	}
	bindArgs(cmd, c.listArgs(f, groupspec.RetriedStates())...)
	command.MarkChanging(cmd)
	return cmd
}
