package groupcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

func newInspect(f *command.Factory) *cobra.Command {
	var t target
	cmd := &cobra.Command{
		Use:   "inspect",
		Short: "Explain the state of one group",
		Long: "Says whether the workers keep up, how many more are needed, and which ones do not acknowledge. It\n" +
			"then lists the members, the jobs on each node, the oldest waiting jobs, and the next retries with\n" +
			"their errors. Of the machine-readable formats, only --format api includes these lists.",
		Example: "  mqadmin group inspect name=billing",
		RunE: func(cmd *cobra.Command, _ []string) error {
			resp, err := inspectGroup(cmd.Context(), f, t)
			if err != nil {
				return err
			}
			return cmp.Or(printDetails(f, resp), command.PartialFailures(resp.GetFailures()))
		},
	}
	bindArgs(cmd, t.listArgs(f, "name")...)
	command.MarkReading(cmd)
	return cmd
}

func inspectGroup(ctx context.Context, f *command.Factory, t target) (*pb.InspectGroupResponse, error) {
	return command.Ask(ctx, f, pb.NewGroupServiceClient, pb.GroupServiceClient.InspectGroup,
		&pb.InspectGroupRequest{Name: t.name, Topic: t.topic, Mountpoint: t.mountpoint})
}

func printDetails(f *command.Factory, resp *pb.InspectGroupResponse) error {
	g := resp.GetGroup()
	if f.OutputFormat() != output.Human {
		var verdict []string
		for _, finding := range g.GetVerdict() {
			verdict = append(verdict, strings.TrimSpace(finding.GetText()+" "+remedy.JoinAdvice(finding)))
		}
		t := f.Table(append(listGroupColumns(), "verdict")...)
		return cmp.Or(t.Row(append(listGroupCells(g), strings.Join(verdict, " "))...), t.Close())
	}
	return f.Lines(func(w io.Writer) {
		writeFigures(w, g)
		for _, finding := range g.GetVerdict() {
			fmt.Fprintln(w, output.Escape(describeFinding(finding)))
			for _, line := range remedy.ListCommands(finding) {
				fmt.Fprintln(w, "  "+output.Escape(line))
			}
		}
		fmt.Fprintln(w)
		output.WriteSections(w, listSections(resp), f.NoHeaders)
	})
}

func describeFinding(f *pb.GroupFinding) string {
	return strings.TrimSpace(f.GetText() + " " + f.GetHelp())
}

func writeFigures(w io.Writer, g *pb.Group) {
	settings := "none, because the group is not declared"
	if g.GetDeclared() {
		settings = groupspec.Format(g.GetSettings()).String()
	}
	fmt.Fprintf(w, "Group     %s\nSettings  %s\n", output.Escape(groupspec.KeyOf(g).String()), settings)
	if groupstats.IsHistory(g) {
		fmt.Fprintf(w, "Messages  %d, with %d bytes\nRate      %.1f/s accepted\n\n", g.GetWaiting(), g.GetWaitingBytes(), g.GetInRate())
		return
	}
	fmt.Fprintf(w, "Jobs      %s\n", describeJobs(g))
	fmt.Fprintf(w, "Rates     %.1f/s accepted, %.1f/s completed\n", g.GetInRate(), g.GetOutRate())
	fmt.Fprintf(w, "Totals    %d accepted, %d completed, %d dead, %d dropped, %d refused\n",
		g.GetAccepted(), g.GetCompleted(), g.GetDead(), g.GetDropped(), g.GetRefused())
	if g.GetMoved()+g.GetUnconfirmed() > 0 {
		fmt.Fprintf(w, "          %d moved, %d unconfirmed\n", g.GetMoved(), g.GetUnconfirmed())
	}
	if g.GetCancelled() > 0 {
		fmt.Fprintf(w, "          %d cancelled\n", g.GetCancelled())
	}
	if g.GetRepeated() > 0 {
		fmt.Fprintf(w, "          %d repeated a key, and were not delivered\n", g.GetRepeated())
	}
	if g.GetDeadLetters() > 0 {
		fmt.Fprintf(w, "Dead      %d stored, with %d bytes\n", g.GetDeadLetters(), g.GetDeadLetterBytes())
	}
	fmt.Fprintln(w)
}

func listSections(resp *pb.InspectGroupResponse) []output.Section {
	members := output.Section{
		Title: "Members", Columns: []string{"client_id", "node", "is_online", "qos", "window", "in_flight", "completed", "out_rate", "oldest_seconds"},
		Minor: []string{"window", "completed", "node", "qos", "out_rate"},
	}
	for _, m := range resp.GetMembers() {
		members.Rows = append(members.Rows, []any{
			m.GetClientId(), m.GetNode(), m.GetIsOnline(), output.Value(m.Qos), m.GetWindow(), m.GetInFlight(), m.GetCompleted(),
			roundRate(m.GetOutRate()), int64(m.GetOldestSeconds()),
		})
	}
	if total := resp.GetGroup().GetMembers(); int64(len(members.Rows)) < total {
		members.Title += fmt.Sprintf(" (%d of %d)", len(members.Rows), total)
	}
	partitions := output.Section{
		Title: "Jobs by node", Columns: []string{"node", "waiting", "waiting_bytes", "retrying", "in_flight", "dead_letters", "max_messages", "max_bytes"},
		Minor: []string{"max_bytes", "max_messages", "waiting_bytes"},
	}
	if resp.GetGroup().GetRetrying() == 0 {
		partitions.Hidden = []string{"retrying"}
	}
	for _, p := range resp.GetGroup().GetPartitions() {
		partitions.Rows = append(partitions.Rows, []any{
			p.GetNode(), p.GetWaiting(), p.GetWaitingBytes(), p.GetRetrying(), p.GetInFlight(), p.GetDeadLetters(),
			formatLimit(p.GetMaxMessages()), formatLimit(p.GetMaxBytes()),
		})
	}
	jobs := output.Section{
		Title: "Oldest waiting jobs", Columns: []string{"accepted_at", "node", "attempts", "topic", "payload"}, Minor: []string{"node", "attempts"},
	}
	for _, j := range resp.GetOldestJobs() {
		jobs.Rows = append(jobs.Rows, []any{output.Time(j.GetAcceptedAt()), j.GetNode(), j.GetAttempts(), j.GetTopic(), output.ShortenPayload(j.GetPayload())})
	}
	if groupstats.IsHistory(resp.GetGroup()) {
		partitions.Title, partitions.Hidden = "Messages by node", []string{"retrying", "in_flight", "dead_letters"}
		jobs.Title, jobs.Hidden = "Oldest messages", []string{"attempts"}
		return []output.Section{partitions, jobs}
	}
	if len(resp.GetRetryingJobs()) > 0 {
		return []output.Section{members, partitions, jobs, listRetries(resp.GetRetryingJobs())}
	}
	return []output.Section{members, partitions, jobs}
}

func listRetries(jobs []*pb.GroupJob) output.Section {
	retries := output.Section{Title: "Next retries", Columns: []string{"due_at", "attempts", "topic", "error"}, Minor: []string{"attempts", "topic"}}
	for _, j := range jobs {
		retries.Rows = append(retries.Rows, []any{output.Time(j.GetDueAt()), j.GetAttempts(), j.GetTopic(), output.OrNone(j.GetError())})
	}
	return retries
}

func formatLimit(n int64) any {
	if n == 0 {
		return "none"
	}
	return n
}
