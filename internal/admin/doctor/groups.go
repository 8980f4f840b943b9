package doctor

import (
	"context"
	"strings"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
)

// findGroupProblems covers all groups.
func findGroupProblems(ctx context.Context, conn grpc.ClientConnInterface) (problems []Problem) {
	const largestPage = 1000
	req := &pb.ShowGroupsRequest{Limit: largestPage}
	for hasMore := true; hasMore; hasMore = req.GetPageToken() != "" {
		ctx, cancel := context.WithTimeout(ctx, fanout.NodeTimeout)
		resp, _ := pb.NewGroupServiceClient(conn).ShowGroups(ctx, req)
		cancel()
		for _, g := range resp.GetGroups() {
			for _, f := range g.GetVerdict() {
				if f.GetIsProblem() || groupstats.IsNoteworthy(g, f) {
					problems = append(problems, describeGroupFinding(g, f))
				}
			}
		}
		req.PageToken = resp.GetNextPageToken()
	}
	return problems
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
	case groupstats.KindDeadLettersFull, groupstats.KindSinkUnavailable, groupstats.KindFailing:
		p.severity = faulty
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
	case groupstats.KindHistoryShort:
		return remedy.ShortHistory
	case groupstats.KindRetired:
		return remedy.RetiredGroup
	case groupstats.KindHeld, groupstats.KindWaitsForNode:
		return remedy.Waits
	}
	return remedy.Backlog
}
