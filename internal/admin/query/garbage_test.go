package query

import (
	"runtime"
	"runtime/debug"
	"testing"
)

func TestHeapStaysWithinTheAllowance(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // only the GarbageLimiter collects
	const size = 1 << 20
	var l GarbageLimiter
	start := heapSize()
	for i := range 4 * minAllowance / size {
		if err := l.Add(t.Context(), size); err != nil {
			t.Fatal(err)
		}
		runtime.KeepAlive(make([]byte, size))
		if now := heapSize(); now > start+minAllowance+size {
			t.Fatalf("the heap has grown by %d MiB after %d allocations", (now-start)>>20, i+1)
		}
	}
}
