// Package cadence aligns the periodic tasks of all packages so that they run at the same moments. An idle broker
// then wakes up less often, and waking up costs more CPU time than most of these tasks.
package cadence

import (
	"context"
	"time"
)

// Offset delays the runs of all tasks of a node by the same time, so they still share their moments. It is 0 in the broker program. The
// nodes of a simulation have one clock, and would otherwise never run their tasks in another order.
type Offset time.Duration

type offsetKey struct{}

// Attach returns a context for which After, Await and Sleep use the offset.
func (o Offset) Attach(ctx context.Context) context.Context {
	return context.WithValue(ctx, offsetKey{}, o)
}

func offsetOf(ctx context.Context) Offset {
	o, _ := ctx.Value(offsetKey{}).(Offset)
	return o
}

// Until returns the time until the next run of a task with interval d. It runs at the multiples of d on
// the clock, plus the offset, so d should be a multiple of 50 ms. The result is at least a quarter of d, so that a task
// that has just run does not run again at once.
func (o Offset) Until(d time.Duration) time.Duration {
	if d <= 0 {
		return 0
	}
	rest := d - (time.Duration(time.Now().UnixNano())-time.Duration(o))%d
	if rest < d/4 {
		rest += d
	}
	return rest
}

// Until is Offset.Until without an offset.
func Until(d time.Duration) time.Duration { return Offset(0).Until(d) }

// After returns a channel that receives the time at the next run of a task with interval d. The end of ctx does not affect it.
func After(ctx context.Context, d time.Duration) <-chan time.Time {
	return time.After(offsetOf(ctx).Until(d))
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
func Sleep(ctx context.Context, d time.Duration) bool { return Pause(ctx, offsetOf(ctx).Until(d)) }

// Pause returns true after d, and false when ctx ends before. It is for waits that are not periodic.
func Pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
