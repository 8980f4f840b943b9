package netio

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
)

// A goroutine that always finds more work yields after shareTime, as others may have to wait for
// that long when all processors are busy. A yield costs 4 µs. The clock is read only every
// shareSteps.
const (
	shareTime  = 250 * time.Microsecond
	shareSteps = 16
)

// Share measures the work of a goroutine since it last waited. The zero value is ready to use.
type Share struct {
	steps int
	since monotonic.Instant // 0 until there were shareSteps
}

// Begin begins a new share: the goroutine has waited for something.
func (s *Share) Begin() { *s = Share{} }

// Use counts steps, and yields if they have used up the share. It reports whether
// it did.
func (s *Share) Use(steps int) bool {
	if s.steps += steps; s.steps < shareSteps {
		return false
	}
	s.steps = 0
	now := monotonic.Now()
	if s.since == 0 {
		s.since = now
		return false
	}
	if now.Sub(s.since) < shareTime {
		return false
	}
	Yield()
	s.since = monotonic.Now()
	return true
}
