package main

import (
	"io"
	"strings"
	"testing"
	"time"
)

func TestCountIsRepeatedOnlyAboveItsCeiling(t *testing.T) {
	for _, tt := range []struct {
		counts []int64
		want   int64
	}{{[]int64{100}, 100}, {[]int64{130, 90}, 90}, {[]int64{130, 110, 120}, 110}} {
		calls := 0
		work := []countedWork{{name: "varying"}, {name: "steady"}}
		lowest, err := findLowest(work, map[string]int64{"varying": 100, "steady": 100}, func(list []countedWork) (map[string]int64, error) {
			calls++
			if calls > 1 && len(list) > 1 {
				t.Errorf("%v: the workload within its ceiling is counted again", tt.counts)
			}
			return map[string]int64{"varying": tt.counts[calls-1]}, nil
		})
		if got := lowest["varying"]; got != tt.want || err != nil || calls != len(tt.counts) {
			t.Errorf("%v: got %d, %v after %d counts; want %d", tt.counts, got, err, calls, tt.want)
		}
	}
}

func TestCountDoesNotGrowWithTheTime(t *testing.T) {
	const start, perSecond, work = 5000, 10, 700
	b := baseline{started: tally{start, 0}, idle: tally{start + 40*perSecond, 40 * time.Second}}
	for _, seconds := range []int64{1, 20, 90} {
		busy := tally{start + seconds*perSecond + work, time.Duration(seconds) * time.Second}
		if got := b.subtractFrom(busy); got != work {
			t.Errorf("work of %d seconds has %d instructions, want %d", seconds, got, work)
		}
	}
}

func TestCountAboveItsCeilingFails(t *testing.T) {
	ceilings, err := parseCeilings(ceilingsText)
	if err != nil {
		t.Fatal(err)
	}
	work := listCountedWork()[:1]
	ceiling := ceilings[work[0].name]
	if err := reportCounts(io.Discard, work, map[string]int64{work[0].name: ceiling}, ceilings); err != nil {
		t.Errorf("at the ceiling: %v", err)
	}
	if err := reportCounts(io.Discard, work, map[string]int64{work[0].name: ceiling + 1}, ceilings); err == nil || !strings.Contains(err.Error(), work[0].name) {
		t.Errorf("above the ceiling, the error is %v", err)
	}
	if _, err := parseCeilings("# none\n"); err == nil {
		t.Error("a workload without a ceiling was accepted")
	}
}
