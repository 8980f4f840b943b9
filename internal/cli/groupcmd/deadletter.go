package groupcmd

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// NewDeadLetter returns the command "dead-letter".
func NewDeadLetter(f *command.Factory) *cobra.Command {
	return command.NewGroup("dead-letter", "List, replay and delete the jobs that a group has given up",
		"A job becomes a dead letter when it reaches the delivery limit, a member rejects it, a session ends\n"+
			"with the job in flight at QoS 2, or you give it up with \"group release\" or \"queue delete\".",
		"  mqadmin dead-letter show group=billing",
		newShowDead(f), newReplayDead(f), newDeleteDead(f))
}

const selectionHelp = "A dead letter is selected if it meets all given conditions. topic= identifies the group, and\n" +
	"message-topic= is a filter for the topics of the jobs. since= and until= apply to the time at which a\n" +
	"job became a dead letter. Each is a duration before now, such as 2h, or a time in RFC 3339.\n\n" +
	"outcome=failed selects the jobs that failed, or that no worker has got. With completed, the\n" +
	"worker completed the QoS 2 exchange on a later connection, so it has done the job unless it was\n" +
	"restarted in between. With unknown, the work may have been done."

// letters selects dead letters.
type letters struct {
	target
	id, reason, outcome, messageTopic, since, until string
}

func (l *letters) listArgs(f *command.Factory) []kv.Arg {
	return append(l.target.listArgs(f, "group"),
		kv.Arg{Key: "id", Usage: "id of one dead letter (default: all)", Value: &l.id},
		kv.Arg{Key: "reason", Usage: "why the job was given up", Value: &l.reason, Enum: groupinfo.Reasons()},
		kv.Arg{Key: "outcome", Usage: "what the broker knows about the last delivery", Value: &l.outcome, Enum: groupinfo.Outcomes()},
		kv.Arg{Key: "message-topic", Usage: "filter for the topic of the job", Value: &l.messageTopic},
		kv.Arg{Key: "since", Usage: "given up at this time or later, such as 2h or 2026-05-17T08:00:00Z", Value: &l.since},
		kv.Arg{Key: "until", Usage: "given up before this time", Value: &l.until})
}

func (l *letters) parseSelector() (groupspec.Selector, error) {
	s, err := groupspec.SelectorText{Reason: l.reason, Outcome: l.outcome, MessageTopic: l.messageTopic, Since: l.since, Until: l.until}.Parse(time.Now())
	if l.id != "" {
		s.ID = &l.id
	}
	return s, explainFieldError(err)
}

func newReplayDead(f *command.Factory) *cobra.Command {
	var l letters
	cmd := &cobra.Command{
		Use:   "replay",
		Short: "Turn dead letters into new jobs",
		Long: "Adds dead letters to their group as new jobs. Other subscribers do not receive them. A worker may\n" +
			"have processed a job before it became a dead letter, so a replay can repeat that work. A dead letter\n" +
			"whose message has expired is skipped and kept.\n\n" +
			"If the group is full, the command waits for room as long as the group has workers. There is no time\n" +
			"limit, unless you set --timeout. If the command stops early, it says how many dead letters are left.\n\n" + selectionHelp,
		Example: "  mqadmin dead-letter replay group=billing outcome=failed\n  mqadmin dead-letter replay group=billing reason=rejected since=2h",
		RunE: func(cmd *cobra.Command, _ []string) error {
			s, err := l.parseSelector()
			if err != nil {
				return err
			}
			return jobChange{
				unchanged: "Nothing was replayed", reason: "no dead letter that can be replayed was found",
				call: func(ctx context.Context, c pb.GroupServiceClient, isDryRun bool) (effectResponse, error) {
					return c.ReplayDeadLetters(ctx, &pb.ReplayDeadLettersRequest{
						Name: l.name, Topic: l.topic, Mountpoint: l.mountpoint, DryRun: isDryRun,
						Id: s.ID, Reason: s.Reason, Outcome: s.Outcome, MessageTopic: s.MessageTopic, Since: s.Since, Until: s.Until,
					})
				},
			}.run(cmd.Context(), f)
		},
	}
	bindArgs(cmd, l.listArgs(f)...)
	command.MarkChanging(cmd)
	return cmd
}

func newDeleteDead(f *command.Factory) *cobra.Command {
	var l letters
	cmd := &cobra.Command{
		Use:     "delete",
		Short:   "Discard dead letters permanently",
		Long:    "Deletes the selected dead letters, or all of a group. The count dead of \"group show\" does not change.\n\n" + selectionHelp,
		Example: "  mqadmin dead-letter delete group=billing\n  mqadmin dead-letter delete group=billing message-topic=jobs/test/# until=7d",
		RunE: func(cmd *cobra.Command, _ []string) error {
			s, err := l.parseSelector()
			if err != nil {
				return err
			}
			change := jobChange{
				question: fmt.Sprintf("Delete all dead letters of the group %q?", l.name),
				call: func(ctx context.Context, c pb.GroupServiceClient, isDryRun bool) (effectResponse, error) {
					return c.DeleteDeadLetters(ctx, &pb.DeleteDeadLettersRequest{
						Name: l.name, Topic: l.topic, Mountpoint: l.mountpoint, DryRun: isDryRun,
						Id: s.ID, Reason: s.Reason, Outcome: s.Outcome, MessageTopic: s.MessageTopic, Since: s.Since, Until: s.Until,
					})
				},
			}
			if !s.IsEmpty() {
				change.question = fmt.Sprintf("Delete the selected dead letters of the group %q?", l.name)
				change.unchanged, change.reason = "Nothing was deleted", "no dead letter matches"
			}
			return change.run(cmd.Context(), f)
		},
	}
	bindArgs(cmd, l.listArgs(f)...)
	command.MarkDestructive(cmd)
	return cmd
}

// letterPage is a page of the dead letters of one group or of all groups.
type letterPage interface {
	page
	GetDeadLetters() []*pb.GroupJob
}

func newShowDead(f *command.Factory) *cobra.Command {
	var l letters
	var p paging
	cmd := &cobra.Command{
		Use:   "show",
		Short: "List dead letters with reason, member and attempts",
		Long: "Lists the dead letters of one group or of all groups, the oldest job of each group first. code is the\n" +
			"reason code with which a worker rejected the job, and error is what a sink or \"group work\" reported,\n" +
			"or how the exchange of an unconfirmed job ended. --wide adds the times and the MQTT 5 properties.\n\n" +
			"A list has at most the first 1,024 bytes of each payload. With id=, the command prints the whole\n" +
			"payload and all details.\n\n" + selectionHelp,
		Example: "  mqadmin dead-letter show group=billing\n  mqadmin dead-letter show reason=rejected since=1h --wide",
		RunE:    func(cmd *cobra.Command, _ []string) error { return showDead(cmd, f, l, p) },
	}
	p.addFlags(cmd)
	args := l.listArgs(f)
	args[0].Required, args[0].Usage = false, "name of the group (default: all)"
	bindArgs(cmd, args...)
	command.MarkReading(cmd)
	command.MarkMinor(cmd, "attempts", "code", "member", "payload")
	command.MarkWide(cmd, "group_topic", "mountpoint", "node", "accepted_at", "dead_at", "expires_at", "content_type", "response_topic",
		"correlation_data", "user_properties", "payload_size", "job_id")
	return cmd
}

func showDead(cmd *cobra.Command, f *command.Factory, l letters, p paging) error {
	s, err := l.parseSelector()
	if err != nil {
		return err
	}
	list := listing[letterPage, *pb.GroupJob]{
		field: "dead_letters", none: "no dead letters were found", rowsOf: letterPage.GetDeadLetters,
		columns: []string{
			"id", "group", "group_topic", "mountpoint", "node", "accepted_at", "dead_at", "expires_at", "reason", "code", "member", "attempts", "topic",
			"content_type", "response_topic", "correlation_data", "user_properties", "payload_size", "payload", "error", "outcome", "job_id",
		},
		fetch: func(limit uint32, token string) (letterPage, error) {
			return fetchLetters(cmd.Context(), f, l, s, limit, token)
		},
		cellsOf: func(j *pb.GroupJob) []any { return listLetterCells(j, f.OutputFormat() == output.Human && l.id == "") },
		isNeeded: map[string]func(*pb.GroupJob) bool{
			"group": func(*pb.GroupJob) bool { return l.name == "" },
			"code":  func(j *pb.GroupJob) bool { return j.GetCode() != 0 },
			"error": func(j *pb.GroupJob) bool { return j.GetError() != "" },
		},
	}
	if l.id != "" {
		list.writeDetails = writeJobDetails
	}
	return list.printPages(cmd, f, p)
}

func fetchLetters(ctx context.Context, f *command.Factory, l letters, s groupspec.Selector, limit uint32, token string) (letterPage, error) {
	if l.name == "" {
		return command.Ask(ctx, f, pb.NewGroupServiceClient, pb.GroupServiceClient.SearchDeadLetters, &pb.SearchDeadLettersRequest{
			Topic: l.topic, Mountpoint: l.mountpoint, Limit: limit, PageToken: token,
			Id: l.id, Reason: s.Reason, Outcome: s.Outcome, MessageTopic: s.MessageTopic, Since: s.Since, Until: s.Until,
		})
	}
	return command.Ask(ctx, f, pb.NewGroupServiceClient, pb.GroupServiceClient.ShowDeadLetters, &pb.ShowDeadLettersRequest{
		Name: l.name, Topic: l.topic, Mountpoint: l.mountpoint, Limit: limit, PageToken: token,
		Id: l.id, Reason: s.Reason, Outcome: s.Outcome, MessageTopic: s.MessageTopic, Since: s.Since, Until: s.Until,
	})
}

func listLetterCells(j *pb.GroupJob, isShort bool) []any {
	var code any
	if j.GetCode() != 0 {
		code = j.GetCode()
	}
	cells := []any{
		j.GetId(), j.GetGroup(), j.GetGroupTopic(), j.GetMountpoint(), j.GetNode(),
		output.Time(j.GetAcceptedAt()), output.Time(j.GetDeadAt()), output.Time(j.GetExpiresAt()), j.GetReason(), code, j.GetMember(), j.GetAttempts(),
	}
	return append(append(cells, listContentCells(j, isShort)...), output.OrNone(j.GetError()), output.OrNone(j.GetOutcome()), output.OrNone(j.GetJobId()))
}

// listContentCells returns the columns from topic to payload.
func listContentCells(j *pb.GroupJob, isShort bool) []any {
	payload, p := j.GetPayload(), j.GetProperties()
	if isShort {
		payload = output.ShortenPayload(payload)
	}
	var correlation any
	if p.GetCorrelationData() != nil {
		correlation = p.GetCorrelationData()
	}
	return []any{
		j.GetTopic(), output.OrNone(p.GetContentType()), output.OrNone(p.GetResponseTopic()), correlation, output.OrNone(formatUserProperties(j)),
		j.GetPayloadSize(), payload,
	}
}

func formatUserProperties(j *pb.GroupJob) string {
	if j.GetPropertiesOmitted() {
		return "(the properties are too large for a list; use id=)"
	}
	return joinUserProperties(j.GetProperties())
}

// joinUserProperties quotes a text that has a separator, so that a publisher cannot imitate a property of the broker.
func joinUserProperties(p *pb.MessageProperties) string {
	quote := func(text, separators string) string {
		if strings.ContainsAny(text, separators) {
			return strconv.Quote(text)
		}
		return text
	}
	var pairs []string
	for _, u := range p.GetUserProperties() {
		pairs = append(pairs, quote(u.GetName(), `",=`)+"="+quote(u.GetValue(), `",`))
	}
	return strings.Join(pairs, ", ")
}

// writeJobDetails lists the fields that the table hides without --wide.
func writeJobDetails(w io.Writer, j *pb.GroupJob) {
	p := j.GetProperties()
	details := output.Section{Title: "Details", Columns: []string{"field", "value"}}
	add := func(field string, value any) {
		if value != nil {
			details.Rows = append(details.Rows, []any{field, value})
		}
	}
	add("node", j.GetNode())
	add("accepted_at", output.Time(j.GetAcceptedAt()))
	add("dead_at", output.Time(j.GetDeadAt()))
	if j.GetState() != "" { // "dead-letter show" has these in its table
		add("reason", output.OrNone(j.GetReason()))
		add("dead_letter_id", findLetterID(j))
	}
	add("expires_at", output.Time(j.GetExpiresAt()))
	add("content_type", output.OrNone(p.GetContentType()))
	add("response_topic", output.OrNone(p.GetResponseTopic()))
	if p.GetCorrelationData() != nil {
		add("correlation_data", p.GetCorrelationData())
	}
	for _, u := range p.GetUserProperties() {
		add("user_property", u.GetName()+"="+u.GetValue())
	}
	fmt.Fprintln(w)
	output.WriteSections(w, []output.Section{details}, false)
}
