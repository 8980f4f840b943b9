package groupcmd

import (
	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/output"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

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
