package backoff

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestLimitGrowsUntilASlowStepFinishes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var limit Limit
		for _, want := range []time.Duration{1, 2, 4, 5, 5} {
			began := time.Now()
			ctx, end := limit.Begin(t.Context(), time.Second)
			select {
			case <-ctx.Done():
			case <-time.After(5 * time.Second):
			}
			end()
			if took := time.Since(began); took != want*time.Second {
				t.Fatalf("the attempt took %v, want %d s", took, want)
			}
		}
		if got := limit.Scale(time.Second); got != 8*time.Second {
			t.Errorf("the limit is %v after two successes", got)
		}
	})
}
