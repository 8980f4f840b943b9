package groupcmd

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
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

func newShowJobs(f *command.Factory) *cobra.Command {
	var c jobConditions
	var p paging
	cmd := &cobra.Command{
		Use:   "show",
		Short: "List jobs with their state, attempts and last error",
		Long: "Lists the jobs of a group by state: with_worker, retrying, waiting, dead_letter and delayed. A job\n" +
			"that is done is not listed. attempts counts those that have failed, and error is what the worker\n" +
			"reported last. member has the job, or has made that attempt.\n\n" +
			"A list has at most the first 1,024 bytes of each payload. With id=, the command prints the whole\n" +
			"payload and all details. A job that changes its state meanwhile may be missed or listed twice.\n\n" + jobSelectionHelp,
		Example: "  mqadmin job show group=billing\n  mqadmin job show group=billing state=retrying --wide\n  mqadmin job show group=billing job-key=order-4711",
		RunE:    func(cmd *cobra.Command, _ []string) error { return showJobs(cmd, f, c, p) },
	}
	p.addFlags(cmd)
	bindArgs(cmd, c.listArgs(f, groupinfo.ListedStates())...)
	command.MarkReading(cmd)
	command.MarkMinor(cmd, "member", "due_at", "job_key", "payload", "attempts", "topic")
	command.MarkWide(cmd, "node", "accepted_at", "expires_at", "reason", "dead_letter_id", "content_type", "response_topic", "correlation_data",
		"user_properties", "payload_size")
	return cmd
}

func showJobs(cmd *cobra.Command, f *command.Factory, c jobConditions, p paging) error {
	s, err := c.parseSelector()
	if err != nil {
		return err
	}
	list := listing[*pb.ShowJobsResponse, *pb.GroupJob]{
		field: "jobs", none: "no jobs were found", rowsOf: (*pb.ShowJobsResponse).GetJobs, isLong: true,
		columns: []string{
			"job_id", "state", "node", "accepted_at", "due_at", "expires_at", "member", "attempts", "job_key", "key_status", "topic",
			"content_type", "response_topic", "correlation_data", "user_properties", "payload_size", "payload", "error", "reason", "dead_letter_id",
		},
		fetch: func(limit uint32, token string) (*pb.ShowJobsResponse, error) {
			return command.Ask(cmd.Context(), f, pb.NewJobServiceClient, pb.JobServiceClient.ShowJobs, &pb.ShowJobsRequest{
				Name: c.name, Topic: c.topic, Mountpoint: c.mountpoint, Limit: limit, PageToken: token,
				Id: s.ID, JobKey: s.Key, State: s.State, MessageTopic: s.MessageTopic, Since: s.Since, Until: s.Until,
			})
		},
		cellsOf: func(j *pb.GroupJob) []any { return listJobCells(j, f.OutputFormat() == output.Human && c.id == "") },
		isNeeded: map[string]func(*pb.GroupJob) bool{
			"due_at":     func(j *pb.GroupJob) bool { return j.GetDueAt() != nil },
			"member":     func(j *pb.GroupJob) bool { return j.GetMember() != "" },
			"job_key":    func(j *pb.GroupJob) bool { return j.GetJobKey() != "" },
			"key_status": func(j *pb.GroupJob) bool { return j.GetKeyStatus() != "" },
			"error":      func(j *pb.GroupJob) bool { return j.GetError() != "" },
		},
	}
	if c.id != "" {
		list.writeDetails = writeJobDetails
	}
	return list.printPages(cmd, f, p)
}

func listJobCells(j *pb.GroupJob, isShort bool) []any {
	cells := []any{
		j.GetJobId(), j.GetState(), j.GetNode(), output.Time(j.GetAcceptedAt()), output.Time(j.GetDueAt()), output.Time(j.GetExpiresAt()),
		output.OrNone(j.GetMember()), j.GetAttempts(), output.OrNone(j.GetJobKey()), output.OrNone(j.GetKeyStatus()),
	}
	return append(append(cells, listContentCells(j, isShort)...), output.OrNone(j.GetError()), output.OrNone(j.GetReason()), findLetterID(j))
}

// findLetterID returns the id with which "dead-letter" selects a job, or nil.
func findLetterID(j *pb.GroupJob) any {
	if j.GetState() != string(groupinfo.JobDead) {
		return nil
	}
	return j.GetId()
}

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
