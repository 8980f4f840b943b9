package scale

import (
	"fmt"
	"math"
	"runtime"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
	"github.com/mqadmin/mqadmin/internal/test/suite"
)

// quantity is one part of the cost of an operation, on both nodes together.
type quantity int

const (
	transactions quantity = iota
	writtenKB
	sentKB
	// allocations also shows repeated reads, because the store allocates each message that it returns.
	allocations
	// heapKB is what the engines use after the operation, beyond what they used when they were empty.
	heapKB
	cpuMilliseconds
	quantityCount
)

type cost [quantityCount]int64

// quantities has the limits. At ten times the size, a linear operation grows by a factor of 10, and a quadratic one by 100.
var quantities = [quantityCount]struct {
	name      string
	maxGrowth int64
	// noise is the value below which timers and sampling outweigh the operation.
	noise int64
	// diskCost is about what it takes to read or delete 1,000 stored messages. The smaller collection may be in memory and cost less.
	diskCost int64
}{
	transactions:    {"transactions", 25, 200, 0},
	writtenKB:       {"KB written", 25, 10, 100},
	sentKB:          {"KB sent", 25, 10, 100},
	allocations:     {"allocations", 25, 2000, 15_000},
	heapKB:          {"KB of heap", 25, 400, 0},
	cpuMilliseconds: {"ms of CPU", 50, 20, 15},
}

// maxHeapKB applies at any size. It is a quarter of the memory budgets of both nodes.
const maxHeapKB = budgetMB << 10 / 2

// findExcesses compares the cost at a size with that at ten times the size.
func findExcesses(size int, small, large cost) (excesses []string) {
	for q := range quantityCount {
		isCompared := q != cpuMilliseconds || *comparesCPU
		base := max(small[q], quantities[q].noise, quantities[q].diskCost*int64(size)/1000)
		if isCompared && large[q] > quantities[q].maxGrowth*base {
			excesses = append(excesses, fmt.Sprintf("%d %s become %d at ten times the size", small[q], quantities[q].name, large[q]))
		}
	}
	if large[heapKB] > maxHeapKB {
		excesses = append(excesses, fmt.Sprintf("%d KB of heap exceed the limit of %d KB", large[heapKB], maxHeapKB))
	}
	return excesses
}

func formatCosts(small, large cost) string {
	var text strings.Builder
	for q := range quantityCount {
		fmt.Fprintf(&text, " %13s %s", fmt.Sprint(small[q], "/", large[q]), quantities[q].name)
	}
	return text.String()
}

// measureWork returns all quantities except the heap.
func measureWork(c *simulation.Cluster, work func()) (used cost) {
	read := func() cost {
		var memory runtime.MemStats
		runtime.ReadMemStats(&memory)
		e := c.Effort()
		return cost{transactions: e.Transactions, writtenKB: e.StoredBytes >> 10, sentKB: e.LinkBytes >> 10, allocations: int64(memory.Mallocs)}
	}
	before := read()
	cpu := suite.CPUTime(c.T, work)
	for q, n := range read() {
		used[q] = n - before[q]
	}
	used[cpuMilliseconds] = cpu.Milliseconds()
	return used
}

// heapSampleBytes is the mean distance between two samples of the memory profile.
const heapSampleBytes = 64 << 10

// measureHeap estimates the live bytes of sessions, queues and groups from the memory profile.
func measureHeap() (sum int64) {
	runtime.GC()
	n, _ := runtime.MemProfile(nil, false)
	records := make([]runtime.MemProfileRecord, 2*n+100)
	n, _ = runtime.MemProfile(records, false)
	for _, r := range records[:n] {
		if r.InUseObjects() > 0 && isOfEngine(r.Stack()) {
			chance := 1 - math.Exp(-float64(r.InUseBytes()/r.InUseObjects())/heapSampleBytes)
			sum += int64(float64(r.InUseBytes()) / chance)
		}
	}
	return sum
}

// isOfEngine reports whether memory was allocated for messages or their indexes. The rest belongs to the test and its simulated disks, or
// to caches and buffers of a fixed size.
func isOfEngine(stack []uintptr) bool {
	for _, pc := range stack {
		name := runtime.FuncForPC(pc - 1).Name()
		switch {
		case strings.Contains(name, "cockroachdb/pebble"), strings.Contains(name, "/internal/test/"):
			return false
		case strings.Contains(name, "/internal/engine/"):
			return true
		}
	}
	return false
}

func TestFindExcesses(t *testing.T) {
	small := cost{allocations: 10_000, heapKB: maxHeapKB / 5}
	for large, want := range map[cost]int{{allocations: 100_000, transactions: 300}: 0, {allocations: 1_000_000}: 1, {heapKB: 2 * maxHeapKB}: 1} {
		if got := findExcesses(100, small, large); len(got) != want {
			t.Errorf("%v: got %q, want %d", large, got, want)
		}
	}
}
