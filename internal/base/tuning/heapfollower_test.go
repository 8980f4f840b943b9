package tuning

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
)

// heapGoal is the size of the heap at which the next collection ends.
func heapGoal() uint64 {
	s := []metrics.Sample{{Name: "/gc/heap/goal:bytes"}}
	metrics.Read(s)
	return s[0].Value.Uint64()
}

// The garbage of a heap that has grown at once is limited after the first collection, not after the
// next check of trimWhenIdle.
func TestGarbageFollowsTheHeap(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(1000)) // that of a small heap
	window := make([][]byte, 10)
	for i := range window {
		window[i] = make([]byte, 10*mib)
	}
	runtime.GC()
	if goal := heapGoal(); goal < 1000*mib {
		t.Fatalf("the test needs a larger window: the goal is %d MiB", goal/mib)
	}
	f := &heapFollower{collector: goCollector{}, percent: 1000}
	f.awaitCollection()
	defer f.stopped.Store(true)
	for range 100 { // the cleanup runs some time after the collection
		if runtime.GC(); heapGoal() < 300*mib {
			break
		}
	}
	if goal := heapGoal(); goal >= 300*mib {
		t.Errorf("with 100 MiB in use the heap may grow to %d MiB", goal/mib)
	}
	runtime.KeepAlive(window)
}
