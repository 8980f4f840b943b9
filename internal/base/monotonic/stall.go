package monotonic

import (
	"context"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/latch"
)

const (
	tick = 500 * time.Millisecond
	// limit is the longest time between two ticks that is not a stall.
	limit = 3 * tick
)

// StallDetector notices that this process has not run for a while, for example because its virtual machine was suspended.
// Other nodes may have continued without it, so everything that it knows about them may be outdated.
// It counts such stalls while Run runs. The zero value is ready to use.
type StallDetector struct {
	mu      sync.Mutex
	ranAt   time.Time // zero outside Run
	count   uint64
	stalled latch.Broadcast
}

// Run watches the process until ctx ends.
func (d *StallDetector) Run(ctx context.Context) {
	d.setRanAt(time.Now())
	defer d.setRanAt(time.Time{})
	for cadence.Sleep(ctx, tick) {
		d.Count()
	}
}

func (d *StallDetector) setRanAt(t time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.ranAt = t
}

// Count returns the number of stalls so far. It reads the clock itself, because after a stall the caller may run before Run does.
func (d *StallDetector) Count() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.ranAt.IsZero() {
		return d.count
	}
	now := time.Now()
	if now.Sub(d.ranAt) > limit {
		d.count++
		d.stalled.Wake()
	}
	d.ranAt = now
	return d.count
}

// Next returns a channel that is closed after the next stall.
func (d *StallDetector) Next() <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.stalled.Next()
}

// Record counts a stall that the clock does not show.
func (d *StallDetector) Record() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.count++
	d.stalled.Wake()
}
