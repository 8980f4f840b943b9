package doctor

import (
	"testing"
	"time"
)

func TestSlowCallIsNoSkew(t *testing.T) {
	sent := time.Unix(1000, 0)
	for reading, want := range map[int64]time.Duration{995: -5 * time.Second, 1000: 0, 1002: 0, 1003: 0, 1010: 7 * time.Second} {
		if got := measureSkew(sent, sent.Add(3*time.Second), time.Unix(reading, 0)); got != want {
			t.Errorf("reading %d: skew %v, want %v", reading, got, want)
		}
	}
}
