package simulation_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

const (
	costFile = "testdata/job-costs.json"
	// maxRise is the factor by which a count may not exceed its recorded value.
	maxRise     = 1.2
	allocations = "allocations"
	linkBytes   = "link bytes"
	blockReads  = "block reads"
)

// jobCost has the counts for one job on both nodes together, by name.
type jobCost map[string]float64

// costMetrics are the metrics behind the counts. The factor is the number of copies that do the counted work.
var costMetrics = map[string]struct {
	count  string
	factor float64
}{
	"queue_transactions":          {"transactions", 1},
	"message_store_batches":       {"batches", 1},
	"message_store_written_bytes": {"journal bytes", 1},
	"message_store_groups":        {"syncs", 2},
}

// costWorkload sends its jobs in steps, at fixed intervals of virtual time.
type costWorkload struct {
	name                string
	payloadBytes        int
	steps, jobsEachStep int
	interval            time.Duration
}

// costShape describes the clients and their group.
type costShape struct {
	hasDurablePublishers, hasDurableWorkers, isDeclared bool
	qos                                                 byte
}

var durableShape = costShape{hasDurablePublishers: true, hasDurableWorkers: true, qos: 2}

func listCostShapes() (all []costShape) {
	for bits := range byte(16) {
		all = append(all, costShape{bits&1 != 0, bits&2 != 0, bits&4 != 0, 1 + bits>>3})
	}
	return all
}

func (s costShape) String() string {
	session, group := map[bool]string{false: "clean", true: "durable"}, map[bool]string{false: "undeclared", true: "declared"}
	return fmt.Sprintf("QoS %d, %s, %s publishers, %s workers", s.qos, group[s.isDeclared], session[s.hasDurablePublishers], session[s.hasDurableWorkers])
}

// connectClients puts the publishers on one node and the workers on the other.
func (s costShape) connectClients(c *simulation.Cluster) (publishers, workers []*simulation.Client) {
	awaitCopies(c)
	c.Net.SetDelay(0)
	if s.isDeclared {
		declareJobs(c)
	}
	for i := range 4 {
		publishers = append(publishers, connect(c, fmt.Sprint("publisher", i), 4, s.hasDurablePublishers, c.Nodes[0]))
		workers = append(workers, newWorker(c, fmt.Sprint("worker", i), s.hasDurableWorkers, c.Nodes[1]))
	}
	return publishers, workers
}

// TestJobCosts notices a slowdown without timing anything. UPDATE_GOLDEN=1 records the present counts.
// It is not parallel, because it counts the allocations of the whole process.
func TestJobCosts(t *testing.T) {
	if isRaceEnabled {
		t.Skip("the race detector changes allocations and the order of goroutines")
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // goroutines then form the same batches on every machine
	got := map[string]jobCost{}
	run := func(name string, measure func(*simulation.Cluster) jobCost) {
		o := simulation.Options{Seed: 1, Nodes: 2, SyncTime: time.Millisecond, Settings: map[string]string{"max_inflight_messages": "100"}}
		bubbleWithoutReplay(t, o, func(c *simulation.Cluster) { got[name] = measure(c) })
		t.Logf("%s: %v", name, got[name])
	}
	for _, w := range []costWorkload{
		{"single jobs of 64 bytes", 64, 100, 1, 25 * time.Millisecond},
		{"single jobs of 1 KB", 1 << 10, 100, 1, 25 * time.Millisecond},
		{"lone jobs of 256 bytes", 256, 50, 1, 200 * time.Millisecond},
		{"bursts of 64 bytes", 64, 5, 200, 25 * time.Millisecond},
		{"bursts of 256 bytes", 256, 5, 200, 25 * time.Millisecond},
		{"bursts of 1 KB", 1 << 10, 5, 200, 25 * time.Millisecond},
		{"bursts of 16 KB", 16 << 10, 5, 40, 25 * time.Millisecond},
	} {
		run(w.name, func(c *simulation.Cluster) jobCost { return w.measure(c, durableShape, true) })
	}
	for _, shape := range listCostShapes() {
		w := costWorkload{shape.String(), 1 << 10, 50, 1, 25 * time.Millisecond}
		run(w.name, func(c *simulation.Cluster) jobCost { return w.measure(c, shape, false).raiseToNoise() })
	}
	run("a backlog of 1 KB drains", measureDrain)
	if os.Getenv("UPDATE_GOLDEN") != "" {
		writeCosts(t, got)
	}
	recorded := readCosts(t)
	for workload, cost := range got {
		if len(cost) != len(recorded[workload]) {
			t.Errorf("%s: the counts are %v, but %v are recorded", workload, cost, recorded[workload])
		}
		for name, n := range cost {
			switch was := recorded[workload][name]; {
			case n == 0:
				t.Errorf("%s: no %s were counted", workload, name)
			case n >= maxRise*was:
				t.Errorf("%s: a job takes %v %s instead of %v; if that is intended, run this test with UPDATE_GOLDEN=1", workload, n, name, was)
			}
		}
	}
}

// TestMoveCosts counts the syncs for which the client of an empty session waits when it changes nodes.
func TestMoveCosts(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // as in TestJobCosts
	const syncTime, maxSyncs = 50 * time.Millisecond, 6
	bubbleWithoutReplay(t, simulation.Options{Seed: 1, Nodes: 2, SyncTime: syncTime, HasSteadySyncs: true}, func(c *simulation.Cluster) {
		awaitCopies(c)
		c.Net.SetDelay(0)
		worker := connect(c, "worker", 4, true, c.Nodes[0])
		subscribe(c, worker, "$share/g/jobs", 2)
		for _, n := range []*simulation.Node{c.Nodes[1], c.Nodes[0]} { // one of them is the leader
			worker.Disconnect()
			time.Sleep(3 * time.Second)
			began := time.Now()
			if _, err := worker.Connect(n); err != nil {
				c.T.Fatal(err)
			}
			if syncs := int(time.Since(began) / syncTime); syncs > maxSyncs {
				c.T.Errorf("the move to %s has waited for %d syncs, want at most %d", n.Name, syncs, maxSyncs)
			}
		}
	})
}

func readCosts(t *testing.T) (costs map[string]jobCost) {
	data, err := os.ReadFile(costFile)
	if err == nil {
		err = json.Unmarshal(data, &costs)
	}
	if err != nil {
		t.Fatal(err)
	}
	return costs
}

func writeCosts(t *testing.T, costs map[string]jobCost) {
	data, err := json.MarshalIndent(costs, "", "  ")
	if err == nil {
		err = os.WriteFile(costFile, append(data, '\n'), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// measure takes much longer if it counts allocations.
func (w costWorkload) measure(c *simulation.Cluster, shape costShape, countsAllocations bool) jobCost {
	publishers, workers := shape.connectClients(c)
	sent := 0
	runSteps := func(steps int) {
		for range steps {
			for range w.jobsEachStep {
				publishers[sent%len(publishers)].Publish("jobs", fmt.Sprintf("%0*d", w.payloadBytes, sent), shape.qos, false)
				sent++
			}
			time.Sleep(w.interval)
		}
		time.Sleep(1500 * time.Millisecond) // the lazy deletions belong to the cost
	}
	runSteps(2) // the first jobs create the partition and the outbox
	before := sumCostMetrics(c)
	cost := jobCost{}
	if countsAllocations {
		cost[allocations] = float64(countAllocations(func() { runSteps(w.steps) }))
	} else {
		runSteps(w.steps)
	}
	maps.Copy(cost, sumCostMetrics(c))
	expectReceived(c, workers, sent)
	return cost.divideSince(before, w.steps*w.jobsEachStep)
}

// measureDrain restarts the node with the backlog, so that it has the jobs and their reference counts only in its tables.
func measureDrain(c *simulation.Cluster) jobCost {
	const jobs = 2000
	publishers, workers := durableShape.connectClients(c)
	for _, worker := range workers {
		worker.Disconnect()
	}
	time.Sleep(time.Second)
	for i := range jobs {
		publishers[i%len(publishers)].Publish("jobs", fmt.Sprintf("%01024d", i), 2, false)
	}
	time.Sleep(5 * time.Second)
	dispatcher := c.Nodes[0]
	snapshot, err := dispatcher.Parts().Store.Pause(c.T.Context(), time.Second) // gives the young jobs their keys
	if err != nil {
		c.T.Fatal(err)
	}
	snapshot.Close()
	dispatcher.Stop()
	startNode(c, dispatcher)
	c.AwaitSettled()
	awaitCopies(c)
	sumCosts := func() jobCost {
		sums, cache := sumCostMetrics(c), dispatcher.Parts().Store.Database().Metrics().BlockCache
		sums[blockReads] = float64(cache.Hits + cache.Misses)
		return sums
	}
	before := sumCosts()
	for _, worker := range workers {
		mustResume(c, worker, c.Nodes[1])
	}
	time.Sleep(5 * time.Second)
	expectReceived(c, workers, jobs)
	return sumCosts().divideSince(before, jobs).raiseToNoise()
}

// raiseToNoise hides counts that are so low that they depend on the moments at which timers fire.
func (sums jobCost) raiseToNoise() jobCost {
	for name, noise := range (jobCost{"transactions": 1, "batches": 0.5, "syncs": 0.25, "journal bytes": 50, blockReads: 0.4}) {
		if sums[name] > 0 {
			sums[name] = max(sums[name], noise)
		}
	}
	return sums
}

// divideSince turns sums into the cost of each job since an earlier reading.
func (sums jobCost) divideSince(before jobCost, jobs int) jobCost {
	for name, n := range sums {
		sums[name] = math.Round(1000*(n-before[name])/float64(jobs)) / 1000
	}
	return sums
}

func expectReceived(c *simulation.Cluster, workers []*simulation.Client, sent int) {
	received := 0
	for _, worker := range workers {
		received += len(worker.Got())
	}
	if received != sent {
		c.T.Fatalf("the workers have received %d of %d jobs", received, sent)
	}
}

func sumCostMetrics(c *simulation.Cluster) jobCost {
	sums := jobCost{linkBytes: float64(c.Effort().LinkBytes)}
	for _, n := range c.Nodes {
		for _, s := range n.Parts().Metrics.Samples() {
			if m, ok := costMetrics[s.Name]; ok {
				sums[m.count] += m.factor * float64(s.Value)
			}
		}
	}
	return sums
}

// countAllocations returns the number of objects that the brokers allocate during fn.
func countAllocations(fn func()) int64 {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection empties the pools
	before, rate := sumProfiledAllocations(), runtime.MemProfileRate
	runtime.MemProfileRate = 1
	fn()
	runtime.MemProfileRate = rate
	return sumProfiledAllocations() - before
}

// sumProfiledAllocations adds up the memory profile, without the simulated clients, network and disks.
func sumProfiledAllocations() (sum int64) {
	for _, r := range readMemoryProfile() {
		if !isSimulated(r.Stack()) {
			sum += r.AllocObjects
		}
	}
	return sum
}

func readMemoryProfile() []runtime.MemProfileRecord {
	runtime.GC() // publishes the profile
	n, _ := runtime.MemProfile(nil, true)
	records := make([]runtime.MemProfileRecord, 2*n+100)
	n, _ = runtime.MemProfile(records, true)
	return records[:n]
}

func isSimulated(stack []uintptr) bool {
	for frames := runtime.CallersFrames(stack); ; {
		frame, more := frames.Next()
		if strings.Contains(frame.Function, "/internal/test/simulation") || strings.Contains(frame.Function, "/vfs.(*mem") {
			return true
		}
		if !more {
			return false
		}
	}
}
