package console

import (
	"context"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// This file finds the problems and notes about groups and losses. It reports no errors, because a node that does not answer is a
// problem of its own.

// startSurvey works in the background, so that a silent node delays the caller only once.
func (r *request) startSurvey() <-chan []problem {
	found := make(chan []problem, 1)
	go func() {
		var ofLosses []problem
		var asking sync.WaitGroup
		asking.Go(func() { ofLosses = r.findEarlierLosses() })
		ofGroups := r.findGroupProblems()
		asking.Wait()
		found <- append(ofLosses, ofGroups...)
	}()
	return found
}

// splitNotes separates the problems from the notes, which follow them.
func (l problemList) splitNotes() (problems, notes problemList) {
	if i := slices.IndexFunc(l, problem.IsNote); i >= 0 {
		return l[:i], l[i:]
	}
	return l, nil
}

func (r *request) findEarlierLosses() []problem {
	ctx, cancel := context.WithTimeout(r.Context(), memberTimeout)
	defer cancel()
	resp, _ := pb.NewLossServiceClient(r.conn).ShowLosses(ctx, &pb.ShowLossesRequest{Since: durationpb.New(loss.MaxSince)})
	var reasons []string
	for _, l := range resp.GetLosses() {
		reasons = append(reasons, l.GetReason()+" "+count(int64(l.GetMessages())))
	}
	for _, d := range resp.GetLostDisks() {
		reasons = append(reasons, "an unknown number with the disk of "+d.GetNode())
	}
	if reasons == nil {
		return nil
	}
	return []problem{{
		kind: finding.EarlierLosses, Manual: remedy.Losses, severity: noted, amount: int64(resp.GetTotal()),
		Text: "Messages were lost in the last 30 days: " + strings.Join(reasons, ", "),
		Help: "To see which clients were affected, run:", Command: "mqadmin losses show by=client since=30d",
		Link: Path + "losses?by=client&since=30d", Label: "Show the affected clients",
	}}
}

// findGroupProblems covers all groups.
func (r *request) findGroupProblems() (problems []problem) {
	const largestPage = 1000
	req := &pb.ShowGroupsRequest{Limit: largestPage}
	for hasMore := true; hasMore; hasMore = req.GetPageToken() != "" {
		ctx, cancel := context.WithTimeout(r.Context(), memberTimeout)
		resp, _ := pb.NewGroupServiceClient(r.conn).ShowGroups(ctx, req)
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

func describeGroupFinding(g *pb.Group, f *pb.GroupFinding) problem {
	p := problem{
		kind: finding.OfGroup(f.GetKind()), Manual: findGroupRemedy(f), severity: upcoming, amount: groupstats.CountBacklog(g),
		Text: "Group " + name(groupspec.KeyOf(g).String()) + ": " + strings.TrimSuffix(f.GetText(), "."),
		Help: f.GetHelp(), Command: f.GetCommand(), Link: groupURL(g), Label: "Show the group", Group: g,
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
