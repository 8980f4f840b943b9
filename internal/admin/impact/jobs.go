package impact

import (
	"context"
	"fmt"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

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
