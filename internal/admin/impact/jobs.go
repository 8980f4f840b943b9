package impact

import (
	"context"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// Groups predicts which jobs a change deletes. Its methods must be called before the change.
type Groups interface {
	// PreviewDeletion is for a declaration that is deleted.
	PreviewDeletion(ctx context.Context, d *groupinfo.Declaration) JobLoss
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
