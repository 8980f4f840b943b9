package scale

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"testing"
	"testing/synctest"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

var (
	smallSize   = flag.Int("size", 150, "number of messages in the smaller collections")
	comparesCPU = flag.Bool("cpu-time", false, "also compare the processor time, which needs a -size of some thousands")
)

func TestMain(m *testing.M) {
	runtime.MemProfileRate = heapSampleBytes
	os.Exit(simulation.Main(m))
}

// collection is a kind of stored messages. Its operations run in their order, each on what the previous one has left.
type collection struct {
	name       string
	operations []operation
}

// operation has an optional preparation, which is not measured. run returns when the collection has its expected size.
type operation struct {
	name         string
	prepare, run func(*pair)
}

func listCollections() []collection {
	var all []collection
	for _, policy := range []string{"random", "prefer_local", "local_only", "prefer_online_before_local", "by_topic"} {
		all = append(all, describeGroup(policy))
	}
	return append(all, describeDelayed(), describeDeadLetters(), describeSession())
}

// TestTenTimesTheSize is not parallel, because it measures the whole process.
func TestTenTimesTheSize(t *testing.T) {
	if clustertest.RaceEnabled {
		t.Skip("the race detector changes allocations and the order of goroutines")
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // goroutines then form the same batches on every machine
	for _, c := range listCollections() {
		for _, topics := range []topicSpread{oneTopic, manyTopics} {
			t.Run(fmt.Sprint(c.name, ",", topics), func(t *testing.T) {
				small, large := c.measure(t, *smallSize, topics), c.measure(t, 10**smallSize, topics)
				for i, op := range c.operations {
					t.Logf("%-10s%s", op.name, formatCosts(small[i], large[i]))
					for _, excess := range findExcesses(*smallSize, small[i], large[i]) {
						t.Errorf("%s: %s", op.name, excess)
					}
				}
			})
		}
	}
}

// measure returns the cost of each operation.
func (c collection) measure(t *testing.T, size int, topics topicSpread) (costs []cost) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, size, topics)
		idleHeap := measureHeap()
		for _, op := range c.operations {
			p.operation = op.name
			if op.prepare != nil {
				op.prepare(p)
				rest()
			}
			used := measureWork(p.Cluster, func() {
				op.run(p)
				rest()
			})
			used[heapKB] = max(measureHeap()-idleHeap, 0) >> 10
			costs = append(costs, used)
		}
	})
	return costs
}
