package workers

import (
	"fmt"
	"slices"
	"testing"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// usage has the progress of a group, and the sum of the resources of both nodes.
type usage struct {
	at                                       time.Time
	completed, open                          uint64
	cpuMillis, heapMiB, totalMiB, goroutines float64
}

func (u usage) String() string {
	return fmt.Sprintf("%d completed, %d open, %.0f ms of CPU time, %.0f MiB of live heap, %.0f MiB in all, %.0f goroutines",
		u.completed, u.open, u.cpuMillis, u.heapMiB, u.totalMiB, u.goroutines)
}

func (m *team) measureUsage() usage {
	var g *pb.Group
	await(m.t, callInterval, func() (err error) {
		g, err = m.pair.nodes[0].Group(m.t.Context(), m.group)
		return err
	})
	u := usage{at: time.Now(), completed: g.GetCompleted(), open: countOpen(g)}
	for _, n := range m.pair.nodes {
		counters, err := n.Counters(m.t.Context())
		must(m.t, err)
		u.cpuMillis += float64(counters["system_runtime"])
		u.heapMiB += float64(counters["go_gc_heap_live_bytes"]) / (1 << 20)
		u.totalMiB += float64(counters["vm_memory_total"]) / (1 << 20)
		u.goroutines += float64(counters["system_process_count"])
	}
	return u
}

// compareCosts checks that the workers keep up, and that the late period costs about as much as the early one.
func compareCosts(t *testing.T, early, late []usage) {
	isJudged := *steadyTime >= minLevelTime
	if !isJudged {
		t.Logf("costs are not judged in a run of less than %v", minLevelTime)
	}
	for _, cost := range []struct {
		name      string
		maxGrowth float64
		measure   func(previous, u usage) float64
	}{
		{"live heap, MiB", 1.2, func(_, u usage) float64 { return u.heapMiB }},
		{"memory, MiB", 1.2, func(_, u usage) float64 { return u.totalMiB }},
		{"goroutines", 1.2, func(_, u usage) float64 { return u.goroutines }},
		// Other load on the machine changes the size of the batches, and with it the CPU time.
		{"CPU time for each job, ms", 1.3, func(p, u usage) float64 { return (u.cpuMillis - p.cpuMillis) / float64(u.completed-p.completed) }},
	} {
		before, after := findMedian(early, cost.measure), findMedian(late, cost.measure)
		t.Logf("%s: %.2f early, %.2f late", cost.name, before, after)
		if before == 0 || isJudged && after > cost.maxGrowth*before {
			t.Errorf("%s: want a positive value that grows by a factor of at most %v", cost.name, cost.maxGrowth)
		}
	}
	rate := findMedian(late, func(p, u usage) float64 { return float64(u.completed-p.completed) / u.at.Sub(p.at).Seconds() })
	if isJudged && rate < 0.95*steadyRate {
		t.Errorf("the workers complete only %.0f of %d jobs a second", rate, steadyRate)
	}
}

func findMedian(period []usage, measure func(previous, u usage) float64) float64 {
	var values []float64
	for i, u := range period[1:] {
		values = append(values, measure(period[i], u))
	}
	slices.Sort(values)
	return values[len(values)/2]
}
