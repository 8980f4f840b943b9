package monotonic

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyAGapCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d StallDetector
		time.Sleep(time.Hour)
		go d.Run(t.Context())
		time.Sleep(time.Minute)
		synctest.Wait()
		if n := d.Count(); n != 0 {
			t.Fatalf("a running process has %d stalls", n)
		}
		stalled := d.Next()
		d.setRanAt(time.Now().Add(-2 * limit))
		if first, second := d.Count(), d.Count(); first != 1 || second != 1 {
			t.Errorf("one stall is counted as %d, and then as %d", first, second)
		}
		<-stalled
	})
}
