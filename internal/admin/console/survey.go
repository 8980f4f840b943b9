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
		var ofLosses, ofRefusals []problem
		var asking sync.WaitGroup
		asking.Go(func() { ofLosses = r.findEarlierLosses() })
		asking.Go(func() { ofRefusals = r.findRefusedPublishers() })
		ofGroups := r.findGroupProblems()
		asking.Wait()
		found <- slices.Concat(ofRefusals, ofLosses, ofGroups)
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

// findRefusedPublishers names the clients whose messages were refused lately, because several libraries hide a refusal from their programs.
// A refusal for a missing permission, or during an outage, may be intended or is reported elsewhere, so it is only a note.
func (r *request) findRefusedPublishers() []problem {
	const shown = 3
	ctx, cancel := context.WithTimeout(r.Context(), memberTimeout)
	defer cancel()
	resp, _ := pb.NewLossServiceClient(r.conn).ShowLosses(ctx, &pb.ShowLossesRequest{By: pb.LossKey_LOSS_KEY_CLIENT, Since: durationpb.New(recentPeriod)})
	p := problem{
		kind: finding.PublishersRefused, Manual: remedy.Losses, severity: noted,
		Help: "Their programs may not have noticed it. With publish_refused, a queue, a group or the node had no room, and the reason string " +
			"of MQTT 5 names it. To list the clients, run:",
		Command: "mqadmin losses show by=client since=10m", Link: Path + "losses?by=client", Label: "Show the affected clients",
	}
	var clients []string
	for _, l := range resp.GetLosses() {
		for _, why := range l.GetReasons() {
			switch why.GetReason() {
			case loss.PublishRefused.String():
				p.severity = minor
			case loss.PublishDenied.String(), loss.PublishFailed.String():
			default:
				continue
			}
			p.amount += int64(why.GetMessages())
			clients = append(clients, name(l.GetClientId())+" ("+why.GetReason()+" "+count(int64(why.GetMessages()))+")")
		}
	}
	if clients == nil {
		return nil
	}
	if len(clients) > shown {
		clients = append(clients[:shown], "and others")
	}
	p.Text = "Publishers were refused in the last ten minutes: " + strings.Join(clients, ", ")
	return []problem{p}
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
