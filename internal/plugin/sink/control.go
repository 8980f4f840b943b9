package sink

import (
	"context"
	"sync"
	"time"
)

// checksPerTimeout is how often a write that takes long is checked for progress.
const checksPerTimeout = 10

// Control connects one write with its runner. The context of the write ends with the cause context.DeadlineExceeded when the write has made
// no progress for the sink's timeout.
type Control struct {
	// KeepsOrder forbids the target to store a job after an earlier one of its topic that is neither stored nor rejected.
	KeepsOrder bool
	// MayForget says that the jobs which were stored more than RepeatTime ago cannot come again.
	MayForget bool
	// Interrupted is closed if the runner stops. Unlike the context, it ignores the timeout.
	Interrupted <-chan struct{}
	// ReportOutage shows operators why the write waits. The outage ends when the write returns.
	ReportOutage func(cause error)
	// onUpkeep gets the argument of ReportUpkeep.
	onUpkeep func(error)
	// onSlow is called at each check at which a write that is not quick has made progress. Its argument may be empty.
	onSlow func(cause string)

	mu       sync.Mutex // guards the fields below
	slowdown string
	began    time.Time
	measure  func() int64
	// progress is the result of measure since the time advancedAt.
	progress   int64
	advancedAt time.Time
	// timer is nil when the write has returned.
	timer *time.Timer
}

type controlKey struct{}

// WithControl returns the context for a write.
func WithControl(ctx context.Context, c *Control) context.Context {
	return context.WithValue(ctx, controlKey{}, c)
}

// FindControl returns the Control of a write. Without one in the context, it returns one that has no effect.
func FindControl(ctx context.Context) *Control {
	if c, ok := ctx.Value(controlKey{}).(*Control); ok {
		return c
	}
	return &Control{Interrupted: ctx.Done(), ReportOutage: func(error) {}}
}

// Watch names a function whose result rises while the write makes progress. It replaces the previous one.
func (c *Control) Watch(measure func() int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.measure, c.progress = measure, measure()
}

// ReportUpkeep shows operators that the target cannot delete its old records, until it is called with nil.
func (c *Control) ReportUpkeep(err error) {
	if c.onUpkeep != nil {
		c.onUpkeep(err)
	}
}

// ExplainSlowdown is for a target that knows why it is slow.
func (c *Control) ExplainSlowdown(cause string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.slowdown = cause
}

// startTimeout returns the context for the write. stop has to be called when the write returns, and has the cause from ExplainSlowdown.
func (c *Control) startTimeout(ctx context.Context, timeout time.Duration) (_ context.Context, stop func() string) {
	ctx, cancel := context.WithCancelCause(WithControl(ctx, c))
	c.mu.Lock()
	defer c.mu.Unlock()
	c.began, c.advancedAt = time.Now(), time.Now()
	c.timer = time.AfterFunc(timeout/checksPerTimeout, func() {
		if c.checkProgress(timeout) {
			cancel(context.DeadlineExceeded)
		}
	})
	return ctx, func() string {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.timer.Stop()
		c.timer = nil
		cancel(nil)
		return c.slowdown
	}
}

// checkProgress schedules the next check unless the time is up.
func (c *Control) checkProgress(timeout time.Duration) (isOverdue bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.timer == nil {
		return false
	}
	if c.measure != nil {
		if progress := c.measure(); progress > c.progress {
			c.progress, c.advancedAt = progress, time.Now()
			if time.Since(c.began) > timeout/quickShare {
				c.onSlow(c.slowdown)
			}
		}
	}
	left := timeout - time.Since(c.advancedAt)
	if left > 0 {
		c.timer.Reset(min(left, timeout/checksPerTimeout))
	}
	return left <= 0
}
