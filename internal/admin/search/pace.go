package search

import (
	"context"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
)

// A search runs in slices. It reads a number of sessions in a row, and then rests until the next beat.
// So few messages meet a slice, and none waits for more than one. With many sessions the slices are
// larger, so that a search takes less than a second.
const (
	searchSlice  = 256
	searchBeats  = 200
	searchBeat   = 4250 * time.Microsecond
	shortestRest = time.Millisecond

	// A person who waits for a page waits for a quarter of that at most, without rests while
	// clients are silent.
	quickBeats = 100
	quickBeat  = 2 * time.Millisecond

	// A job reads every session in full, which takes about 3 µs each. It has time, so its slices are smaller:
	// they last 0.3 ms with 100,000 sessions, and the search takes about two seconds.
	jobSlice = 64
	jobBeats = 1000
)

// pace spreads a loop over a time. Timers are late, and slices take longer on a busy processor, so
// the rests after them are shorter.
type pace struct {
	slice int // steps between two rests
	steps int
	beat  time.Duration
	next  time.Time // when the next slice is due
	// traffic, if not nil, counts the bytes from and to clients. While it does not change, no
	// message can be delayed, so there are no rests.
	traffic func() uint64
	before  uint64 // traffic at the last slice
}

func newPace(steps, beats int, beat time.Duration) *pace {
	return &pace{slice: max(searchSlice, steps/beats), beat: beat, next: time.Now()}
}

func newJobPace(steps int) *pace {
	return &pace{slice: max(jobSlice, steps/jobBeats), beat: shortestRest, next: time.Now()}
}

// step is one turn of the loop. It returns false when ctx has ended, after a slice.
func (p *pace) step(ctx context.Context) bool {
	if p.steps++; p.steps%p.slice != 0 {
		return true
	}
	if p.isQuiet() {
		p.next = time.Now()
		return ctx.Err() == nil
	}
	p.next = p.next.Add(p.beat)
	return cadence.Pause(ctx, max(time.Until(p.next), shortestRest))
}

// isQuiet reports whether clients have sent and received nothing since the last slice.
func (p *pace) isQuiet() bool {
	if p.traffic == nil {
		return false
	}
	before := p.before
	p.before = p.traffic()
	return p.before == before
}
