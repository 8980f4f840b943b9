// Package cadence aligns the periodic tasks of all packages so that they run at the same moments. An idle broker
// then wakes up less often, and waking up costs more CPU time than most of these tasks.
package cadence

import (
	"context"
	"time"
)

// Until returns the time until the next run of a task with interval d. It runs at the multiples of d on
// the clock, so d should be a multiple of 50 ms. The result is at least a quarter of d, so that a task
// that has just run does not run again at once.
func Until(d time.Duration) time.Duration {
	if d <= 0 {
		return 0
	}
	rest := d - time.Duration(time.Now().UnixNano())%d
	if rest < d/4 {
		rest += d
	}
	return rest
}

// Await checks a condition at the runs of a task with interval d. It returns true once the condition
// holds, and false when ctx ends before.
func Await(ctx context.Context, d time.Duration, holds func() bool) bool {
	for !holds() {
		if !Sleep(ctx, d) {
			return false
		}
	}
	return true
}

// Sleep returns true at the next run of a task with interval d, and false when ctx ends before.
func Sleep(ctx context.Context, d time.Duration) bool { return Pause(ctx, Until(d)) }

// Pause returns true after d, and false when ctx ends before. It is for waits that are not periodic.
func Pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
