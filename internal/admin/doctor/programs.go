package doctor

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// checkPrograms reports the stored subscriptions that the programs which embed a node do not make any more. They never expire.
func (e *examination) checkPrograms(ctx context.Context, view *pb.ShowClusterResponse) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	stream, err := pb.NewSessionServiceClient(e.conn).ShowSessions(ctx, &pb.ShowSessionsRequest{
		Fields: []string{"node", "client_id", "topic", "queue_size"}, Limit: shownQueues,
		Filters: []*pb.Filter{
			{Field: "client_id", Operator: pb.Filter_OPERATOR_MATCH, Value: "^" + regexp.QuoteMeta(message.InlinePrefix)},
			{Field: "is_offline", Operator: pb.Filter_OPERATOR_EQUAL, Value: "true"},
		},
	})
	_ = fanout.ReceiveAll(stream, err, func(resp *pb.ShowSessionsResponse) { // the other checks report a node that does not answer
		for _, row := range resp.GetRows() {
			if !isProgramAway(view, row.GetClientId()) {
				e.add(describeUnusedSubscription(row))
			}
		}
	})
}

// isProgramAway reports whether the node that a subscription is named after is a member that cannot serve it at the moment.
func isProgramAway(view *pb.ShowClusterResponse, clientID string) bool {
	return slices.ContainsFunc(view.GetMembers(), func(m *pb.Member) bool {
		return strings.HasPrefix(clientID, message.InlinePrefix+m.GetNode()+"/") && (!m.GetRunning() || m.GetCordoned())
	})
}

func describeUnusedSubscription(row *pb.SessionRow) *pb.Problem {
	command := "mqadmin session delete " + human.ShellQuote("client-id="+row.GetClientId())
	return &pb.Problem{
		Kind: string(finding.SubscriptionUnused), Manual: remedy.Subscriptions, Check: "programs", Command: command,
		Text: fmt.Sprintf("%s keeps messages for a subscription to %.200q that its program does not make any more; queued: %d",
			row.GetNode(), readProgramFilter(row), row.GetQueueSize()),
		Help: "Have the program call Subscribe or Unsubscribe with that filter and its former id. To delete its session with all messages, run: " + command,
	}
}

// readProgramFilter also knows the sessions that only keep messages, which have the filter in their client id.
func readProgramFilter(row *pb.SessionRow) string {
	_, name, _ := strings.Cut(strings.TrimPrefix(row.GetClientId(), message.InlinePrefix), "/")
	if rest, isKept := strings.CutPrefix(name, message.InlineKept); isKept {
		_, filter, _ := strings.Cut(rest, "/")
		return filter
	}
	return row.GetTopic()
}
