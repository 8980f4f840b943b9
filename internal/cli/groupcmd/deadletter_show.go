package groupcmd

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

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
