package chaos

import (
	"flag"
	"iter"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

var budget = flag.Duration("budget", 0, "time for all tests, one after the other; each fault is repeated only within its share")

// budgetShares is the number of faults, about 35, plus room for the tests that have a fixed size.
const budgetShares = 80

// repeat counts the runs of one fault: at most the given number, and as many as fit into the fault's share of -budget.
func repeat(most int) iter.Seq[int] { return repeatWithin(most, *budget/budgetShares) }

// repeatWithin always makes the first run, and a further one if a run of average length still fits. A share of 0 is no limit.
func repeatWithin(most int, share time.Duration) iter.Seq[int] {
	return func(yield func(int) bool) {
		began := time.Now()
		for i := 0; i < most && yield(i); i++ {
			if used := time.Since(began); share > 0 && used+used/time.Duration(i+1) > share {
				return
			}
		}
	}
}

func TestRepeatWithin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for share, want := range map[time.Duration][]int{0: {0, 1, 2}, time.Second: {0}, 29 * time.Second: {0, 1}, time.Hour: {0, 1, 2}} {
			var got []int
			for i := range repeatWithin(3, share) {
				got = append(got, i)
				time.Sleep(10 * time.Second)
			}
			if !slices.Equal(got, want) {
				t.Errorf("runs within %v: %v, want %v", share, got, want)
			}
		}
	})
}
