package monotonic

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A deadline that was stored as an Instant still follows the monotonic clock.
func TestTimeKeepsTheMonotonicReading(t *testing.T) {
	deadline := time.Now().Add(time.Minute)
	got := Of(deadline).Time()
	if !strings.Contains(got.String(), " m=") || !got.Equal(deadline) {
		t.Errorf("%v became %v", deadline, got)
	}
	if Of(time.Time{}) != 0 || !Instant(0).Time().IsZero() || Now() == 0 {
		t.Error("0 and the zero time do not stand for each other")
	}
}

func TestVirtualTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := Now()
		time.Sleep(time.Hour)
		if d := Now().Sub(began); d != time.Hour || time.Since(began.Time()) != time.Hour {
			t.Errorf("an hour took %v", d)
		}
	})
}
