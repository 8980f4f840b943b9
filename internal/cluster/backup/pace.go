package backup

import (
	"cmp"
	"context"
	"math"
	"time"

	"golang.org/x/time/rate"
)

const (
	// recordCost is added to the size of each record for the rate, because a small record takes as long as that many bytes.
	recordCost = 256
	// paceStep is the number of bytes between two pauses.
	paceStep = 16 << 10
	// catchUp is the delay that a pacer makes up for after a pause has ended late. It reads at full speed to do so, which
	// delays clients.
	catchUp = 4 * time.Millisecond
)

// pacer limits the rate at which records are read.
type pacer struct {
	limiter *rate.Limiter
	unpaid  int // bytes that the limiter has not been asked for yet
}

// newPacer returns a pacer for a rate. With 0 it never waits.
func newPacer(bytesPerSecond uint64) pacer {
	burst := min(max(2*paceStep, float64(bytesPerSecond)*catchUp.Seconds()), math.MaxInt32)
	return pacer{limiter: rate.NewLimiter(cmp.Or(rate.Limit(bytesPerSecond), rate.Inf), int(burst))}
}

// addRecord counts a record. For each paceStep bytes it calls beforePause, and then waits as long as the rate requires.
func (p *pacer) addRecord(ctx context.Context, size int, beforePause func() error) error {
	p.unpaid += size + recordCost
	for p.unpaid >= paceStep {
		if err := beforePause(); err != nil {
			return err
		}
		if err := p.limiter.WaitN(ctx, paceStep); err != nil {
			return cmp.Or(ctx.Err(), context.DeadlineExceeded) // the limiter fails early if the deadline is too near
		}
		p.unpaid -= paceStep
	}
	return nil
}
