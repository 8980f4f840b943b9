package backoff

import (
	"context"
	"time"
)

// Limit is the time limit of a step that is repeated until it succeeds. It doubles whenever the step runs out of time, so a hung
// step ends soon and a slow one still finishes. The zero value is ready to use.
type Limit struct{ misses int }

// maxLimit only prevents an overflow.
const maxLimit = 24 * time.Hour

// Scale returns the limit for the next attempt. first is that for the first one.
func (l *Limit) Scale(first time.Duration) time.Duration { return After(l.misses+1, first, maxLimit) }

// Extend records that an attempt has run out of time.
func (l *Limit) Extend() { l.misses++ }

// Begin returns the context of one attempt, and the function that ends the attempt.
func (l *Limit) Begin(ctx context.Context, first time.Duration) (_ context.Context, end func()) {
	deadline := time.Now().Add(l.Scale(first))
	ctx, cancel := context.WithDeadline(ctx, deadline)
	return ctx, func() {
		cancel()
		if !time.Now().Before(deadline) {
			l.Extend()
		}
	}
}
