package groupinfo

import (
	"math"
	"testing"
	"time"
)

func TestPauseAfter(t *testing.T) {
	for _, c := range []struct {
		delay, longest time.Duration
		failures       int
		want           time.Duration
	}{
		{0, 0, math.MaxUint16, 0},
		{5 * time.Second, 0, 1, 5 * time.Second},
		{5 * time.Second, 0, 4, 40 * time.Second},
		{5 * time.Second, 0, math.MaxUint16, DefaultMaxRetryDelay},
		{5 * time.Second, 30 * time.Second, 4, 30 * time.Second},
		{time.Hour, 0, 3, time.Hour},
		{time.Hour, math.MaxInt64, 60, math.MaxInt64},
	} {
		d := Declaration{RetryDelay: c.delay, MaxRetryDelay: c.longest}
		if got := d.PauseAfter(c.failures); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
