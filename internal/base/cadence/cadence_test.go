package cadence

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// TestUntil: works with different intervals, begun at different times, share their moments.
func TestUntil(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		moments := map[int64]int{}
		for _, d := range []time.Duration{100, 200, 300, 500} {
			d *= time.Millisecond
			time.Sleep(17 * time.Millisecond)
			next, last := time.Now().Add(Until(d)), time.Now()
			for range 20 {
				if gap := next.Sub(last); gap < d/4 || gap > d+d/4 {
					t.Fatalf("every %v, but once after %v", d, gap)
				}
				moments[next.UnixMilli()]++
				last = next
				if !Sleep(t.Context(), d) || !time.Now().Equal(next) {
					t.Fatalf("%v after the moment", time.Since(next))
				}
				next = time.Now().Add(Until(d))
			}
		}
		for at := range moments {
			if at%100 != 0 {
				t.Errorf("woken at %d ms", at)
			}
		}
	})
	if Until(0) != 0 {
		t.Error("no interval, but a time to wait")
	}
	ended, end := context.WithCancel(t.Context())
	end()
	if Sleep(ended, time.Hour) {
		t.Error("an hour has passed")
	}
}

func TestPause(t *testing.T) {
	const d = 17 * time.Millisecond
	for name, c := range map[string]struct {
		timeout, took time.Duration
		want          bool
	}{
		"to its end":        {time.Hour, d, true},
		"context ends":      {d / 2, d / 2, false},
		"context has ended": {0, 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
				defer cancel()
				began := time.Now()
				if got := Pause(ctx, d); got != c.want || time.Since(began) != c.took {
					t.Errorf("%v after %v, want %v after %v", got, time.Since(began), c.want, c.took)
				}
			})
		})
	}
}

func TestOffsetShiftsTheRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const offset = 1234 * time.Millisecond
		ctx, cancel := context.WithCancel(Offset(offset).Attach(t.Context()))
		defer cancel()
		for _, d := range []time.Duration{100 * time.Millisecond, time.Second, 5 * time.Second} {
			Sleep(ctx, d)
			slept := time.Now()
			for _, woken := range []time.Time{slept, <-After(ctx, d)} {
				if late := time.Duration(woken.UnixNano()) % d; late != offset%d {
					t.Errorf("a task with the interval %v runs %v after its multiples, want %v", d, late, offset%d)
				}
			}
		}
	})
}
