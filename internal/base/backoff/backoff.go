// Package backoff computes the pauses between the attempts of an operation that keeps failing. Each pause is twice as
// long as the previous one, up to a limit. The caller does the waiting, because most loops can also be woken early.
package backoff

import (
	"context"
	"math/rand/v2"
	"time"
)

// Next returns the pause that follows the pause last: twice as long, but at least first and at most limit.
func Next(last, first, limit time.Duration) time.Duration {
	if last > limit/2 { // also prevents an overflow
		return limit
	}
	return min(max(2*last, first), limit)
}

// After returns the pause after a number of consecutive failures. The pause after the first failure is first.
func After(failures int, first, limit time.Duration) time.Duration {
	pause := min(first, limit)
	for ; failures > 1 && 0 < pause && pause < limit; failures-- {
		pause = Next(pause, first, limit)
	}
	return pause
}

// Jitter returns a random duration within 25 % of d, so that nodes that saw the same failure do not retry at the same time.
func Jitter(d time.Duration) time.Duration { return d*3/4 + rand.N(d/2+1) }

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
