package doctor

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"time"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// longQueue is a queue near its limit.
type longQueue struct {
	Mountpoint, ID string
	Waiting, Limit int64
	// Setting is the key of the limit.
	Setting string
}

const (
	// longQueuesAge is how old the answer may be: all sessions are looked at for it.
	longQueuesAge = time.Minute
	// shownQueues is the number of queues that are named.
	shownQueues = 3
	// nearly is the part of the limit, in percent, from which on a queue is named.
	nearly = 80
)

// findLongQueues returns the longest queues of clients, if they will be full soon.
func findLongQueues(ctx context.Context, conn grpc.ClientConnInterface, view *pb.ShowClusterResponse) ([]longQueue, error) {
	var queued int64
	for _, m := range view.GetMembers() {
		queued += m.GetQueued()
	}
	ctx, cancel := context.WithTimeout(ctx, fanout.NodeTimeout)
	defer cancel()
	settings, err := pb.NewSettingServiceClient(conn).ShowSettings(ctx, &pb.ShowSettingsRequest{Keys: []string{"max_online_messages", "max_offline_messages"}})
	if err != nil {
		return nil, err
	}
	var out []longQueue
	for _, n := range settings.GetNodes() {
		for i, field := range []string{"online_messages", "offline_messages"} {
			if i >= len(n.GetSettings()) {
				break
			}
			limit, err := strconv.ParseInt(n.GetSettings()[i].GetValue(), 10, 64)
			least := max(limit*nearly/100, 1)
			if err != nil || limit <= 0 || queued < least {
				continue // there is no limit, or no queue can be near it
			}
			stream, err := pb.NewSessionServiceClient(conn).ShowSessions(ctx, &pb.ShowSessionsRequest{
				Fields: []string{"client_id", "mountpoint", field}, Limit: shownQueues, OrderBy: []*pb.Order{{Field: field, Descending: true}},
				Filters: []*pb.Filter{
					{Field: field, Operator: pb.Filter_OPERATOR_GREATER_OR_EQUAL, Value: strconv.FormatInt(least, 10)},
					{Field: "client_id", Operator: pb.Filter_OPERATOR_NOT_MATCH, Value: "^" + regexp.QuoteMeta(message.BridgePrefix)},
				},
			})
			if err := fanout.ReceiveAll(stream, err, func(resp *pb.ShowSessionsResponse) {
				for _, row := range resp.GetRows() {
					out = append(out, longQueue{row.GetMountpoint(), row.GetClientId(), row.GetOnlineMessages() + row.GetOfflineMessages(), limit, "max_" + field})
				}
			}); err != nil {
				return nil, err
			}
		}
	}
	return out, nil
}

// describeLongQueue advises on a queue that has a limit in messages.
func describeLongQueue(q longQueue, advice string) Problem {
	p := Problem{
		kind: finding.QueueNearlyFull, Manual: remedy.Losses, severity: upcoming,
		Text: fmt.Sprintf("The queue of %s is nearly full: %s of %s messages", display.Name(q.ID), display.Count(q.Waiting), display.Count(q.Limit)),
		Help: "When it is full, messages are dropped. " + advice, Steps: steps(remedy.ShowQueue.With("client-id", q.ID, "mountpoint", q.Mountpoint)),
	}
	if q.Waiting >= q.Limit {
		p.kind, p.severity = finding.QueueFull, losing
		p.Text = fmt.Sprintf("The queue of %s is full: %s waiting", display.Name(q.ID), display.CountOf(q.Waiting, "message"))
		p.Help = "Further messages are dropped. " + advice
	}
	return p
}

func adviseOnClientQueue(setting string) string {
	if setting == "max_offline_messages" {
		return "Make the client read its messages, or raise max_offline_messages. With auto, the limit follows the size of the disk."
	}
	return "Make the client read its messages. If you raise " + setting + ", the new limit applies from its next connection."
}
