package groupcmd

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

func newShow(f *command.Factory) *cobra.Command {
	var t target
	var p paging
	cmd := &cobra.Command{
		Use:   "show",
		Short: "List groups with their backlog and rates",
		Long: "Lists declared and undeclared groups, with figures for the whole cluster. in_rate and out_rate are\n" +
			"the accepted and completed jobs per second over the last 10 seconds. The column state names the main\n" +
			"problem, and says when the group will be empty or full at these rates. The column retrying appears\n" +
			"while failed jobs wait for their next attempt. dead_letters is the number that the group has now.\n\n" +
			"--wide adds the counts, which survive restarts:\naccepted = waiting + retrying + in_flight + completed + dead + dropped + moved + cancelled\n+ repeated.",
		Example: "  mqadmin group show\n  mqadmin group show name=billing --wide",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return listing[*pb.ShowGroupsResponse, *pb.Group]{
				field: "groups", none: "no groups were found", rowsOf: (*pb.ShowGroupsResponse).GetGroups,
				columns: append(listGroupColumns(), "owner", "cancelled", "repeated"),
				cellsOf: func(g *pb.Group) []any {
					return append(listShownCells(f, g), output.OrNone(g.GetOwner()), g.GetCancelled(), g.GetRepeated())
				},
				isNeeded: map[string]func(*pb.Group) bool{"retrying": func(g *pb.Group) bool { return g.GetRetrying() > 0 }},
				warn:     func(g *pb.Group) { warnOfWaits(f, g) },
				fetch: func(limit uint32, token string) (*pb.ShowGroupsResponse, error) {
					return command.Ask(cmd.Context(), f, pb.NewGroupServiceClient, pb.GroupServiceClient.ShowGroups,
						&pb.ShowGroupsRequest{Name: t.name, Topic: t.topic, Mountpoint: t.mountpoint, Limit: limit, PageToken: token})
				},
			}.printPages(cmd, f, p)
		},
	}
	p.addFlags(cmd)
	args := t.listArgs(f, "name")
	args[0].Required = false
	bindArgs(cmd, args...)
	command.MarkReading(cmd)
	command.MarkMinor(cmd, "in_rate", "topic", "dead_letters", "in_flight", "members", "out_rate")
	command.MarkWide(cmd, "mountpoint", "declared", "online_members", "oldest_seconds", "next_retry_seconds", "accepted", "completed", "dead", "dropped",
		"moved", "refused", "unconfirmed", "dead_letter_bytes", "owner", "cancelled", "repeated")
	return cmd
}

func warnOfWaits(f *command.Factory, g *pb.Group) {
	for _, found := range g.GetVerdict() {
		if k := found.GetKind(); found.GetIsProblem() && (k == groupstats.KindWaitsForNode || k == groupstats.KindHeld) {
			f.NoteWait("group "+g.GetName()+": "+found.GetText(), found.GetHelp(), found.GetCommand())
		}
	}
}

func listGroupColumns() []string {
	return []string{
		"name", "topic", "mountpoint", "declared", "members", "online_members", "waiting", "retrying", "in_flight", "oldest_seconds", "next_retry_seconds",
		"in_rate", "out_rate", "accepted", "completed", "dead", "dropped", "moved", "refused", "unconfirmed", "dead_letters", "dead_letter_bytes", "state",
	}
}

func listGroupCells(g *pb.Group) []any {
	var nextRetry *int64
	if g.GetRetrying() > 0 {
		nextRetry = new(int64(math.Ceil(g.GetNextRetrySeconds())))
	}
	return []any{
		g.GetName(), g.GetTopic(), g.GetMountpoint(), g.GetDeclared(), g.GetMembers(), g.GetOnlineMembers(), g.GetWaiting(), g.GetRetrying(), g.GetInFlight(),
		int64(g.GetOldestSeconds()), output.Value(nextRetry), roundRate(g.GetInRate()), roundRate(g.GetOutRate()), g.GetAccepted(), g.GetCompleted(), g.GetDead(),
		g.GetDropped(), g.GetMoved(), g.GetRefused(), g.GetUnconfirmed(), g.GetDeadLetters(), g.GetDeadLetterBytes(), groupstats.Summarize(g),
	}
}

// listShownCells is listGroupCells, but does not let a person believe that no job waits while some are held.
func listShownCells(f *command.Factory, g *pb.Group) []any {
	cells := listGroupCells(g)
	if held := groupstats.CountHeldBeyondBacklog(g); held > 0 && f.OutputFormat() == output.Human && !f.HTTP {
		cells[slices.Index(listGroupColumns(), "waiting")] = fmt.Sprintf("%d, %d held", g.GetWaiting(), held)
	}
	return cells
}

func roundRate(v float64) float64 { return math.Round(v*10) / 10 }

func newWait(f *command.Factory) *cobra.Command {
	var t target
	var empty bool
	cmd := &cobra.Command{
		Use:   "wait",
		Short: "Wait until all jobs are done",
		Long: "Waits until all nodes report that no job of the group is waiting, retrying or in flight. Dead letters\n" +
			"do not count. A node that is down need not answer once another node has taken over its jobs.\n\n" +
			"The time limit is one minute, unless you set --timeout. When it is reached, the command reports the\n" +
			"remaining jobs and exits with code 8.",
		Example: "  mqadmin group wait name=billing --empty --timeout 10m",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !empty {
				return command.Usage("the condition is missing; add --empty")
			}
			return waitUntilEmpty(cmd.Context(), f, t)
		},
	}
	kv.Bind(cmd, t.listArgs(f, "name")...)
	cmd.Flags().BoolVar(&empty, "empty", false, "wait until no job is waiting, retrying or in flight")
	command.MarkHTTP(cmd, "name", "topic", "mountpoint", "empty")
	return cmd
}

func waitUntilEmpty(ctx context.Context, f *command.Factory, t target) error {
	ctx, cancel := f.WaitContext(ctx)
	defer cancel()
	resp, err := command.Poll(ctx, func(ctx context.Context) (*pb.InspectGroupResponse, error) {
		if resp, err := inspectGroup(ctx, f, t); err != nil || describeRemaining(resp) != "" {
			return resp, err
		}
		// The nodes answer at different moments, so one answer can miss a job that moves between them.
		return inspectGroup(ctx, f, t)
	}, func(resp *pb.InspectGroupResponse) bool { return describeRemaining(resp) == "" })
	if err != nil {
		return err
	}
	if remaining := describeRemaining(resp); remaining != "" {
		return command.CheckFailed(remaining)
	}
	return f.Done("The group is empty")
}

// describeRemaining returns why a group does not count as empty, or "".
func describeRemaining(resp *pb.InspectGroupResponse) string {
	if g := resp.GetGroup(); groupstats.CountBacklog(g)+g.GetInFlight() > 0 {
		return fmt.Sprintf("the group is not empty: %s (%s)", describeJobs(g), groupstats.Summarize(g))
	}
	for _, failure := range resp.GetFailures() {
		if !slices.Contains(resp.GetTakenOverNodes(), failure.GetNode()) {
			return failure.GetNode() + " did not answer, and may still have jobs"
		}
	}
	return ""
}

// describeJobs counts the jobs that have not ended.
func describeJobs(g *pb.Group) string {
	text := fmt.Sprintf("%d waiting, %d in flight", g.GetWaiting(), g.GetInFlight())
	if g.GetRetrying() > 0 {
		text += fmt.Sprintf(", %d retrying", g.GetRetrying())
	}
	if held := groupstats.CountHeldBeyondBacklog(g); held > 0 {
		text += fmt.Sprintf(", %d held for another node", held)
	}
	return text
}
