package doctor

import (
	"context"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

func findEarlierLosses(ctx context.Context, conn grpc.ClientConnInterface) []Problem {
	ctx, cancel := context.WithTimeout(ctx, fanout.NodeTimeout)
	defer cancel()
	resp, _ := pb.NewLossServiceClient(conn).ShowLosses(ctx, &pb.ShowLossesRequest{Since: durationpb.New(loss.MaxSince)})
	var reasons []string
	for _, l := range resp.GetLosses() {
		reasons = append(reasons, l.GetReason()+" "+display.Count(int64(l.GetMessages())))
	}
	for _, d := range resp.GetLostDisks() {
		reasons = append(reasons, "an unknown number with the disk of "+d.GetNode())
	}
	if reasons == nil {
		return nil
	}
	return []Problem{{
		kind: finding.EarlierLosses, Manual: remedy.Losses, severity: noted, amount: int64(resp.GetTotal()),
		Text: "Messages were lost in the last 30 days: " + strings.Join(reasons, ", "),
		Help: "To see which clients were affected:", Steps: steps(remedy.ShowLosses.With("by", "client", "since", "30d")),
	}}
}

// findRefusedPublishers names the clients whose messages were refused lately, because several libraries hide a refusal from their programs.
// A refusal for a missing permission, or during an outage, may be intended or is reported elsewhere, so it is only a note.
func findRefusedPublishers(ctx context.Context, conn grpc.ClientConnInterface) []Problem {
	const shown = 3
	ctx, cancel := context.WithTimeout(ctx, fanout.NodeTimeout)
	defer cancel()
	resp, _ := pb.NewLossServiceClient(conn).ShowLosses(ctx, &pb.ShowLossesRequest{By: pb.LossKey_LOSS_KEY_CLIENT, Since: durationpb.New(recentPeriod)})
	p := Problem{
		kind: finding.PublishersRefused, Manual: remedy.Losses, severity: noted,
		Help: "Their programs may not have noticed it. With publish_denied, the topic was forbidden. With publish_refused, a queue, " +
			"a group or the node had no room, and the log names it. To list the clients:",
		Steps: steps(remedy.ShowLosses.With("by", "client", "since", "10m")),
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
			clients = append(clients, display.Name(l.GetClientId())+" ("+why.GetReason()+" "+display.Count(int64(why.GetMessages()))+")")
		}
	}
	if clients == nil {
		return nil
	}
	if len(clients) > shown {
		clients = append(clients[:shown], "and others")
	}
	p.Text = "Publishers were refused in the last ten minutes: " + strings.Join(clients, ", ")
	return []Problem{p}
}
