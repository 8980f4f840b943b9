// Package impact counts the sessions that a change of users, rules or bans affects, and the jobs that a change of a group
// deletes, on all nodes. The numbers only inform the operator, so a node that does not answer is no reason to refuse the change.
package impact

import (
	"context"
	"fmt"
	"math"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/query"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Sessions lists the sessions of the cluster. *query.Engine implements it.
type Sessions interface {
	ShowSessions(ctx context.Context, limits query.Limits, req *pb.ShowSessionsRequest, send func(*pb.ShowSessionsResponse) error) error
}

// maxSearchTime limits how long the search delays the result of a command.
const maxSearchTime = 5 * time.Second

// LimitSearch returns a context for counting that leaves time for the command itself.
func LimitSearch(ctx context.Context) (context.Context, context.CancelFunc) {
	limit := maxSearchTime
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	return context.WithTimeout(ctx, limit)
}

// Search selects sessions.
type Search struct {
	// Field and Value are a condition, unless Field is empty.
	Field, Value string
	// BySubscription asks for a row for each subscription.
	BySubscription bool
}

// Run calls fn with each row, and reports whether all nodes have answered.
func (s Search) Run(ctx context.Context, sessions Sessions, fn func(*pb.SessionRow)) (isComplete bool) {
	ctx, cancel := LimitSearch(ctx)
	defer cancel()
	req := &pb.ShowSessionsRequest{Fields: []string{"mountpoint", "client_id", "user", "is_online", "clean_session", "queue_size"}, Limit: math.MaxUint32}
	if s.BySubscription {
		req.Fields = append(req.Fields, "topic")
	}
	if s.Field != "" {
		req.Filters = []*pb.Filter{{Field: s.Field, Operator: pb.Filter_OPERATOR_EQUAL, Value: s.Value}}
	}
	err := sessions.ShowSessions(ctx, query.Limits{}, req, func(resp *pb.ShowSessionsResponse) error {
		for _, row := range resp.GetRows() {
			fn(row)
		}
		isComplete = len(resp.GetSummary().GetFailures()) == 0 && resp.GetSummary().GetSkipped() == 0
		return nil
	})
	return isComplete && err == nil
}

// IncompleteWarning is for a search that some nodes have not answered.
const IncompleteWarning = "not all nodes have reported their sessions, so more clients may be affected"

// Count counts sessions and their queued messages.
type Count struct {
	Clients, Messages uint64
	last              message.SessionID
}

// Add counts the session of a row once. The rows of one session must be consecutive.
func (c *Count) Add(row *pb.SessionRow) {
	if id := (message.SessionID{Mountpoint: row.GetMountpoint(), ClientID: row.GetClientId()}); id != c.last {
		c.last = id
		c.Clients++
		c.Messages += uint64(row.GetQueueSize())
	}
}

// AppendWarning appends the numbers between a subject and advice, unless no session was counted.
func (c *Count) AppendWarning(warnings []string, subject, advice string) []string {
	if c.Clients == 0 {
		return warnings
	}
	return append(warnings, fmt.Sprintf("%s: %d (queued messages: %d); %s", subject, c.Clients, c.Messages, advice))
}
