package main

import (
	"io"
	"strings"
	"testing"
)

func TestCountIsRepeatedOnlyAboveItsCeiling(t *testing.T) {
	for _, tt := range []struct {
		counts []int64
		want   int64
	}{{[]int64{100}, 100}, {[]int64{130, 90}, 90}, {[]int64{130, 110, 120}, 110}} {
		calls := 0
		got, err := findLowest(100, func() (int64, error) {
			calls++
			return tt.counts[calls-1], nil
		})
		if got != tt.want || err != nil || calls != len(tt.counts) {
			t.Errorf("%v: got %d, %v after %d counts; want %d", tt.counts, got, err, calls, tt.want)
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
	if err := reportCounts(io.Discard, work, []int64{ceiling}, ceilings); err != nil {
		t.Errorf("at the ceiling: %v", err)
	}
	if err := reportCounts(io.Discard, work, []int64{ceiling + 1}, ceilings); err == nil || !strings.Contains(err.Error(), work[0].name) {
		t.Errorf("above the ceiling, the error is %v", err)
	}
	if _, err := parseCeilings("# none\n"); err == nil {
		t.Error("a workload without a ceiling was accepted")
	}
}
