package backoff

import (
	"math"
	"testing"
	"time"
)

func TestPausesDoubleUpToTheLimit(t *testing.T) {
	const first, limit = time.Second, 5 * time.Second
	var pause time.Duration
	for i, seconds := range []time.Duration{1, 2, 4, 5, 5} {
		pause = Next(pause, first, limit)
		if after := After(i+1, first, limit); pause != seconds*time.Second || after != pause {
			t.Errorf("failure %d: Next = %v, After = %v, want %d s", i+1, pause, after, seconds)
		}
	}
}

func TestManyFailuresDoNotOverflow(t *testing.T) {
	if got := After(math.MaxInt, time.Second, math.MaxInt64); got != math.MaxInt64 {
		t.Errorf("After = %v, want the limit", got)
	}
}

func TestJitterStaysWithinAQuarter(t *testing.T) {
	seen := map[time.Duration]bool{}
	for range 1000 {
		d := Jitter(100)
		if seen[d] = true; d < 75 || d > 125 {
			t.Fatalf("Jitter(100) = %d", d)
		}
	}
	if len(seen) < 2 {
		t.Error("Jitter always returns the same duration")
	}
}
