package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// findGroupProblems covers all groups, and also counts their dead letters.
func findGroupProblems(ctx context.Context, conn grpc.ClientConnInterface) (problems []Problem, deadLetters int64) {
	const largestPage = 1000
	req := &pb.ShowGroupsRequest{Limit: largestPage}
	for hasMore := true; hasMore; hasMore = req.GetPageToken() != "" {
		ctx, cancel := context.WithTimeout(ctx, fanout.NodeTimeout)
		resp, _ := pb.NewGroupServiceClient(conn).ShowGroups(ctx, req)
		cancel()
		for _, g := range resp.GetGroups() {
			deadLetters += g.GetDeadLetters()
			for _, f := range g.GetVerdict() {
				if f.GetIsProblem() || groupstats.IsNoteworthy(g, f) {
					problems = append(problems, describeGroupFinding(g, f))
				}
			}
		}
		req.PageToken = resp.GetNextPageToken()
	}
	return problems, deadLetters
}

// namedGroups is the number of groups that are named for one kind of problem.
const namedGroups = 20

// sumEqualProblems keeps the first groups with each kind and severity of problem, and replaces the others by one problem that counts them.
func sumEqualProblems(sorted []Problem) (summed []Problem) {
	type class struct {
		kind     finding.Kind
		severity severity
	}
	others := map[class]map[groupinfo.Key]bool{} // a group has a finding for each stalled member
	named, places := map[class][]groupinfo.Key{}, map[class]int{}
	for _, p := range sorted {
		if p.Group == nil {
			summed = append(summed, p)
			continue
		}
		c, k := class{p.kind, p.severity}, groupspec.KeyOf(p.Group)
		switch {
		case slices.Contains(named[c], k):
		case len(named[c]) < namedGroups:
			named[c] = append(named[c], k)
		case others[c] == nil:
			others[c], places[c] = map[groupinfo.Key]bool{k: true}, len(summed)
		default:
			others[c][k] = true
			continue
		}
		summed = append(summed, p)
	}
	for c, i := range places {
		if count := len(others[c]); count > 1 {
			summed[i] = describeOtherGroups(summed[i], count)
		}
	}
	return summed
}

// describeOtherGroups returns the problem that stands for a number of groups, of which first has the worst case.
func describeOtherGroups(first Problem, count int) Problem {
	return Problem{
		kind: first.kind, severity: first.severity, amount: first.amount, Manual: first.Manual, awaited: first.awaited,
		Text: fmt.Sprintf("%s are in a similar state. %s", display.CountOf(int64(count), "more group"), strings.Replace(first.Text, "Group", "One of them is", 1)),
		Help: "To see all groups and their states, run:", Steps: steps(remedy.ShowGroups.With("--no-limit", "")),
	}
}

func describeGroupFinding(g *pb.Group, f *pb.GroupFinding) Problem {
	p := Problem{
		kind: finding.OfGroup(f.GetKind()), Manual: FindGroupRemedy(f), severity: upcoming, amount: groupstats.CountBacklog(g),
		Text: "Group " + display.Name(groupspec.KeyOf(g).String()) + ": " + strings.TrimSuffix(f.GetText(), "."),
		Help: f.GetHelp(), Steps: f.GetSteps(), command: f.GetCommand(), Group: g,
	}
	switch f.GetKind() {
	case groupstats.KindFull:
		p.severity = losing
	case groupstats.KindDeadLettersFull, groupstats.KindSinkUnavailable, groupstats.KindFailing, groupstats.KindJobsFailing:
		p.severity = faulty
	case groupstats.KindHeld, groupstats.KindWaitsForNode:
		p.awaited = listAwaited(g)
	}
	if !f.GetIsProblem() {
		p.severity, p.amount = noted, g.GetDeadLetters()
	}
	return p
}

// FindGroupRemedy returns the section of the manual for a finding.
func FindGroupRemedy(f *pb.GroupFinding) string {
	switch f.GetKind() {
	case groupstats.KindFull:
		return remedy.GroupFull
	case groupstats.KindStalled:
		return remedy.HungWorker
	case groupstats.KindDeadLettersFull, groupstats.KindDeadLetters:
		return remedy.DeadLetters
	case groupstats.KindQoS0, groupstats.KindUnconfirmed:
		return remedy.JobDone
	case groupstats.KindSinkUnavailable, groupstats.KindFailing:
		return remedy.SinkOutage
	case groupstats.KindJobsFailing:
		return remedy.FailingJobs
	case groupstats.KindSinkSlow:
		return remedy.SlowSink
	case groupstats.KindSinkUnordered:
		return remedy.SinkOrder
	case groupstats.KindHistoryShort:
		return remedy.ShortHistory
	case groupstats.KindRetired:
		return remedy.RetiredGroup
	case groupstats.KindHeld, groupstats.KindWaitsForNode:
		return remedy.Waits
	}
	return remedy.Backlog
}
