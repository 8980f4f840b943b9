package membership

import (
	"context"
	"errors"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
)

// A join transfers the whole metadata, which can take any length of time on a slow line. Its limit therefore applies to the time
// without progress.

// progressPoll is the time between two checks for the progress of a join.
const progressPoll = time.Second

// limitJoin returns a context that ends with context.DeadlineExceeded when the join has made no progress for a time.
func (j *Joiner) limitJoin(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	ending, cancel := context.WithCancelCause(ctx)
	watch := joinWatch{joiner: j, callReports: j.node.Port.CountCallReports()}
	go func() {
		defer cancel(context.DeadlineExceeded)
		for end := time.Now().Add(limit); time.Now().Before(end); {
			if !cadence.Pause(ending, min(time.Until(end), progressPoll)) {
				return
			}
			if watch.poll() {
				end = time.Now().Add(limit)
			}
		}
	}()
	return limitedContext{ctx, ending}, func() { cancel(nil) }
}

// limitedContext ends like a context with a deadline, although it has none that a call could pass on. It takes its values from the
// parent, because a context that is derived from it would otherwise find ending, and take its error.
type limitedContext struct {
	context.Context
	ending context.Context
}

// Done implements context.Context.
func (c limitedContext) Done() <-chan struct{} { return c.ending.Done() }

// Err implements context.Context.
func (c limitedContext) Err() error {
	err := c.ending.Err()
	if err != nil && errors.Is(context.Cause(c.ending), context.DeadlineExceeded) {
		return context.DeadlineExceeded
	}
	return err
}

// joinWatch has the highest values that a join has reached. A request that the leader repeats, for example because the disk of this node
// is full, is thus no progress.
type joinWatch struct {
	joiner      *Joiner
	applied     uint64
	raftBytes   int64 // of the request that follows applied
	callReports uint64
}

// poll reports whether the join has advanced since the last call.
func (w *joinWatch) poll() (hasAdvanced bool) {
	node, before := w.joiner.node, *w
	w.callReports = node.Port.CountCallReports()
	if applied, isWaiting := node.Meta.CatchUpProgress(); isWaiting {
		if applied > w.applied {
			w.applied, w.raftBytes = applied, 0
		}
		w.raftBytes = max(w.raftBytes, node.Port.CountRaftBytes())
	}
	return *w != before || w.joiner.isInviting.Load()
}
