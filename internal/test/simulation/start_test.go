package simulation_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

var startSeeds = flag.Int("start-seeds", 2, "number of schedules of TestFailedStartsKeepADispatchedJob")

// partFailedStarts is the name of plan.failedStarts.
const partFailedStarts = "failed-starts"

// drawFailedStarts has a generator of its own, which leaves the other choices of the seed as they are.
func drawFailedStarts(seed uint64) bool { return rand.New(rand.NewPCG(seed, 71)).IntN(2) == 0 }

// failStarts precedes the return of a node that a step has taken down. Each attempt counts as a crash.
func (w *workload) failStarts(s step, n *simulation.Node) {
	if !w.plan.failedStarts {
		return
	}
	rng := rand.New(rand.NewPCG(s.seed, 1+uint64(slices.Index(w.c.Nodes, n))))
	w.repeatFailedStart(n, rng.IntN(4), rng)
}

func (w *workload) repeatFailedStart(n *simulation.Node, times int, rng *rand.Rand) {
	for range times {
		failure := pick(rng, simulation.StartKilled, simulation.StartPoweredOff, simulation.StartPortInUse)
		end := w.timeline.begin(faultKill, string(failure), n)
		defer end()
		n.FailStart(failure, between(rng, 0, pick(rng, 50*time.Millisecond, 500*time.Millisecond, 3*time.Second)))
		time.Sleep(between(rng, 0, pick(rng, 100*time.Millisecond, 6*time.Second)))
	}
}

func TestFailedStartsLeaveTheBacklogAvailable(t *testing.T) {
	t.Parallel()
	for _, o := range []simulation.Options{pairWith(), {Seed: 1, Nodes: 3}} {
		for _, failure := range []simulation.StartFailure{simulation.StartPortInUse, simulation.StartKilled} {
			t.Run(fmt.Sprintf("%s/nodes=%d", failure, o.Nodes), func(t *testing.T) {
				bubble(t, o, func(c *simulation.Cluster) {
					home := c.Nodes[0]
					holder, _ := holderOf(c, home)
					id, jobs := home.Parts().Node, queueBacklog(c, home)
					c.Net.SetDelay(20 * time.Millisecond)
					home.Stop()
					for delay := 50 * time.Millisecond; delay < 5*time.Second; delay *= 3 {
						time.Sleep(5 * time.Second)
						home.FailStart(failure, delay)
						if r, _ := holder.Parts().Meta.Replica(id); r.Behind {
							c.T.Fatalf("the copy is behind\n%s", c.History.About(60))
						}
					}
					time.Sleep(5 * time.Second)
					worker := newWorker(c, "present", true, holder)
					expect(c, worker, jobs...)
					startNode(c, home)
					expectOnly(c, worker, jobs...)
				})
			})
		}
	}
}

// After two starts, the position of the store no longer shows whether it has the last commit of its copy.
func TestCrashAfterAStartRepeatsNoJob(t *testing.T) {
	t.Parallel()
	for name, startAndCrash := range map[string]func(*simulation.Cluster, *simulation.Node){
		"with its holder": func(_ *simulation.Cluster, n *simulation.Node) { n.FailStart(simulation.StartKilled, time.Minute) },
		"alone": func(c *simulation.Cluster, n *simulation.Node) {
			c.Split(c.Nodes[:1], c.Nodes[1:])
			startNode(c, n)
			time.Sleep(10 * time.Second)
			expectRefusal(c, n)
			n.Kill()
			c.Heal()
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, pairWith(), func(c *simulation.Cluster) {
				home, holder := c.Nodes[0], c.Nodes[1]
				awaitCopies(c)
				declareJobs(c)
				publish(c, connect(c, "pub", 4, false, home), "jobs", "last", 2, false)
				home.Kill()
				time.Sleep(5 * time.Second)
				startAndCrash(c, home)
				startNode(c, home)
				awaitCopies(c)
				expectOnly(c, newWorker(c, "worker", true, holder), "last")
			})
		})
	}
}

// The worker leaves while its first job is on the way, and returns just after the last failed start.
func TestFailedStartsKeepADispatchedJob(t *testing.T) {
	t.Parallel()
	for seed := range uint64(*startSeeds) {
		bubble(t, simulation.Options{Seed: seed, Nodes: 3, SyncTime: 20 * time.Millisecond, ShiftsTasks: true}, func(c *simulation.Cluster) {
			home, rng := c.Nodes[1], rand.New(rand.NewPCG(seed, 0))
			holder, _ := holderOf(c, home)
			jobs := storeBacklog(c, home)
			c.Net.SetDelay(10 * time.Millisecond)
			worker := newWorker(c, "worker", true, holder)
			pause(rng, 100*time.Millisecond)
			worker.Disconnect()
			pause(rng, 200*time.Millisecond)
			home.Stop()
			for range 3 {
				pause(rng, 3*time.Second)
				home.FailStart(simulation.StartPortInUse, time.Minute)
			}
			pause(rng, 500*time.Millisecond)
			mustResume(c, worker, holder)
			expect(c, worker, jobs...)
		})
	}
}

// The holder ends after it has linked with the survivor, and before it has answered any call.
func TestFailedStartLeavesTheSurvivorItsOwnBacklog(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3}, func(c *simulation.Cluster) {
		survivor := c.Nodes[0]
		jobs := storeBacklog(c, survivor)
		holder, _ := holderOf(c, survivor)
		id := holder.Parts().Node
		c.Net.SetDelay(20 * time.Millisecond)
		holder.Stop()
		time.Sleep(time.Second)
		go func() {
			port := survivor.Parts().Port
			port.Changes().Await(c.T.Context(), func() bool { return port.IsUp(id) })
			c.Split([]*simulation.Node{holder}, []*simulation.Node{survivor})
		}()
		holder.FailStart(simulation.StartKilled, time.Second)
		worker := newWorker(c, "worker", true, survivor)
		time.Sleep(5 * time.Second)
		if got := worker.Got(); len(got) != len(jobs) {
			c.T.Errorf("the worker has %d of the jobs %v", len(got), jobs)
		}
	})
}

// The calls of a starting node can reach its holder before the holder has a link to it. Another takeover would make it start again.
func TestReturningNodeIsNotTakenOverAgain(t *testing.T) {
	t.Parallel()
	for offset := time.Duration(0); offset < time.Second; offset += 250 * time.Millisecond { // the holder acts once a second
		t.Run(offset.String(), func(t *testing.T) {
			bubble(t, simulation.Options{Seed: 3, Nodes: 3}, func(c *simulation.Cluster) {
				n := c.Nodes[2]
				holder, _ := holderOf(c, n)
				sleeper := connect(c, "sleeper", 5, true, n)
				subscribe(c, sleeper, "jobs", 2)
				disconnect(c, sleeper)
				jobs := queueBacklog(c, n)
				n.Stop()
				worker := newWorker(c, "worker", true, holder)
				expect(c, worker, jobs...)
				time.Sleep(3*time.Second + offset)

				c.Net.SetRoundTrip(10 * time.Millisecond)
				time.AfterFunc(time.Second, c.Net.AddFirewall(holder.Name, n.Name, simulation.Drop)) // like a lost SYN
				time.AfterFunc(time.Second/2, func() { _, _ = sleeper.Connect(holder) })
				mustStart(c, n)
				time.Sleep(5 * time.Second)
				if c.History.About(1, "restarting by itself") != "" {
					c.T.Errorf("the node has restarted\n%s", c.History.About(30, "part=replica", "link is up", "start"))
				}
				expect(c, sleeper, jobs...)
				expect(c, worker, jobs...)
			})
		})
	}
}
