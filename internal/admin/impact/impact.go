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
	"github.com/mqadmin/mqadmin/internal/cluster/ban"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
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

// DescribeBan returns warnings about the sessions and connections that a ban leaves. It has none for the ban of an
// address, because an offline session has no address.
func DescribeBan(ctx context.Context, sessions Sessions, groups Groups, t ban.Target) []string {
	field, ok := map[ban.Kind]string{ban.ByClient: "client_id", ban.ByUser: "user"}[t.Kind]
	if !ok {
		return nil
	}
	var kept, elsewhere Count
	search := Search{Field: field, Value: t.Name}
	isComplete := search.Run(ctx, sessions, func(row *pb.SessionRow) {
		switch isBanned := row.GetMountpoint() == t.Mountpoint; {
		case isBanned && !row.GetCleanSession():
			kept.Add(row)
		case !isBanned && row.GetIsOnline():
			elsewhere.Add(row)
		}
	})
	warnings := kept.AppendWarning(nil, "sessions of banned clients that keep collecting messages", `to end them, use "session delete `+field+`=NAME"`)
	warnings = elsewhere.AppendWarning(warnings, "clients with this name that stay connected in other mountpoints", "to ban them, add a ban with mountpoint=")
	if !isComplete && len(warnings) > 0 {
		warnings = append(warnings, IncompleteWarning)
	}
	return append(warnings, groups.PreviewDisconnects(ctx, search, func(row *pb.SessionRow) bool { return row.GetMountpoint() == t.Mountpoint })...)
}

// Groups predicts which jobs a change deletes. Its methods must be called before the change.
type Groups interface {
	// BeginBatch returns a Groups for one plan, which may ask about many groups. It reads their figures together, and only once. It
	// is not safe for concurrent use.
	BeginBatch() Groups
	// PreviewDeletion is for a declaration that is deleted.
	PreviewDeletion(ctx context.Context, d *groupinfo.Declaration) JobLoss
	// CountJobs returns the unfinished jobs and the dead letters of a group. It has warnings only if they may be incomplete.
	CountJobs(ctx context.Context, k groupinfo.Key) JobLoss
	// CheckNewTopic returns the reason why the group k cannot get another filter without repeating jobs, or nil.
	CheckNewTopic(ctx context.Context, k groupinfo.Key, filter string) error
	// CheckNewHistory returns the reason why the group k cannot become a history, or nil.
	CheckNewHistory(ctx context.Context, k groupinfo.Key) error
	// PreviewChange is for a declaration that replaces former, which is nil for a new one.
	PreviewChange(ctx context.Context, former, d *groupinfo.Declaration) JobLoss
	// PreviewDisconnects returns a warning if undeclared groups lose their jobs when some of the clients that a search finds are
	// disconnected.
	PreviewDisconnects(ctx context.Context, search Search, isClosed func(*pb.SessionRow) bool) []string
}

// JobLoss counts what a change deletes. Its warnings repeat the numbers, and name the nodes that were not counted.
type JobLoss struct {
	Jobs, DeadLetters int
	Warnings          []string
}

// DescribeNewTopic returns the warnings for a group or sink that gets another filter.
func DescribeNewTopic(former *groupinfo.Declaration, filter string) (warnings []string) {
	if !former.IsSink() && !former.IsHistory() {
		warnings = append(warnings, fmt.Sprintf("the MQTT workers of %.200q must subscribe to %.200q instead",
			former.Key, groupinfo.Key{Name: former.Name, Filter: filter}))
	}
	if !topic.Covers(filter, former.Filter) {
		warnings = append(warnings, fmt.Sprintf(`jobs that do not match %.200q are no longer collected; those that exist stay in %.200q `+
			`until "group move" or "group purge"`, filter, former.Key))
	}
	return warnings
}
