package clustertest_test

import (
	"slices"
	"testing"
	"time"
)

// The targets are printed beside the measured values. `make bench` shows them.
const (
	showTarget  = 30 * time.Millisecond
	startTarget = time.Second
)

func median(list []time.Duration) time.Duration {
	slices.Sort(list)
	return list[len(list)/2]
}

// TestShowSpeed measures `mqadmin cluster show` against a running node.
func TestShowSpeed(t *testing.T) {
	t.Parallel()
	n := newNode(t, "n1")
	start(t, n)
	var took []time.Duration
	for range 20 {
		begin := time.Now()
		if r := n.Admin(t.Context(), "cluster", "show"); r.Code != 0 {
			t.Fatalf("cluster show: %+v", r)
		}
		took = append(took, time.Since(begin))
	}
	t.Logf("fastest %v, slowest %v", slices.Min(took), slices.Max(took))
	logTime(t, "cluster show, median of 20", median(took), showTarget)
}

// TestStartSpeed measures from the start of the process to the line that says
// that it serves, for a fresh single node.
func TestStartSpeed(t *testing.T) {
	t.Parallel()
	var took []time.Duration
	for range 5 {
		n := newNode(t, "n1")
		begin := time.Now()
		start(t, n)
		took = append(took, time.Since(begin))
		n.Kill()
	}
	t.Logf("fastest %v, slowest %v", slices.Min(took), slices.Max(took))
	logTime(t, "start to serving, median of 5", median(took), startTarget)
}
