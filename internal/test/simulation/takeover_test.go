package simulation_test

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// TestPair tests stops, takeovers and returns of two nodes that may each serve alone.
func TestPair(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(c *simulation.Cluster, a, b *simulation.Node){
		"a sealed copy is exact after its holder restarts": pairSealOutlivesHolder,
		"a fenced copy is used after its holder restarts":  pairFenceOutlivesHolder,
		"a restart needs no snapshot":                      pairRestartContinuesLog,
		"a stop finishes open exchanges":                   pairStopUnderLoad,
		"a backlog reaches the survivor once":              pairBacklogFailsOver,
		"a cut takes over no backlog":                      pairCutKeepsBacklog,
		"jobs of a silent node do not block a worker":      pairSilentNodeBlocksNoWorker,
		"identifiers of a split brain are released":        pairSplitBrainReleasesIDs,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			settings := maps.Clone(servingAlone)
			settings["max_online_messages"], settings["shared_subscription_policy"] = "-1", "random"
			bubble(t, simulation.Options{Seed: 1, Nodes: 2, Settings: settings}, func(c *simulation.Cluster) {
				awaitCopies(c)
				test(c, c.Nodes[0], c.Nodes[1])
				if lost := c.Losses(); len(lost) > 0 {
					c.T.Errorf("losses: %v", lost)
				}
			})
		})
	}
}

func connectAgain(c *simulation.Cluster, cl *simulation.Client, n *simulation.Node) {
	c.T.Helper()
	if _, err := cl.Connect(n); err != nil {
		c.T.Fatalf("connecting %s to %s: %v\n%s", cl.ID, n.Name, err, c.History.About(60))
	}
}

func pairSealOutlivesHolder(c *simulation.Cluster, a, b *simulation.Node) {
	f := newFailover(c, b)
	a.Stop()
	b.Kill()
	startNode(c, b)
	f.reconnect(b)
	if n := metric(c, "cluster_messages_from_copy_uncertain"); n != 0 {
		c.T.Errorf("%d messages count as uncertain", n)
	}
	startNode(c, a)
	f.reconnect(a)
}

func pairFenceOutlivesHolder(c *simulation.Cluster, a, b *simulation.Node) {
	f := newFailover(c, b)
	a.Kill()
	time.Sleep(5 * time.Second)
	b.Stop()
	startNode(c, b)
	f.reconnect(b)
	startNode(c, a)
	f.reconnect(a)
}

func pairRestartContinuesLog(c *simulation.Cluster, a, b *simulation.Node) {
	f := newFailover(c, b)
	a.Stop()
	f.publish(5)
	startNode(c, a)
	c.AwaitSettled()
	awaitCopies(c)
	if n := metric(c, "message_store_copy_snapshots"); n != 1 { // the first one of b
		c.T.Errorf("the running processes have sent %d snapshots", n)
	}
	a.Kill()
	f.reconnect(b)
}

// newWorker connects a member of the group that gets the messages of the topic "jobs".
func newWorker(c *simulation.Cluster, id string, durable bool, n *simulation.Node) *simulation.Client {
	c.T.Helper()
	cl := connect(c, id, 4, durable, n)
	subscribe(c, cl, "$share/g/jobs", 2)
	return cl
}

// startJobs publishes without waiting for acknowledgements.
func startJobs(cl *simulation.Client, name string, n int) []string {
	jobs := numbered(name, n)
	for _, job := range jobs {
		cl.Publish("jobs", job, 2, false)
	}
	return jobs
}

func awaitFirstJobs(workers ...*simulation.Client) {
	for range 10_000 {
		if !slices.ContainsFunc(workers, func(w *simulation.Client) bool { return len(w.Got()) == 0 }) {
			return
		}
		time.Sleep(100 * time.Microsecond)
	}
}

func pairStopUnderLoad(c *simulation.Cluster, a, b *simulation.Node) {
	c.Net.SetDelay(2 * time.Millisecond)
	clean, durable, other := newWorker(c, "clean", false, a), newWorker(c, "durable", true, a), newWorker(c, "other", false, b)
	near, far := connect(c, "near", 4, true, a), connect(c, "far", 5, true, b)
	jobs := append(startJobs(near, "near", 200), startJobs(far, "far", 200)...)
	awaitFirstJobs(clean)
	a.Stop()
	if n := clean.CountUnreleased(); n > 0 {
		c.T.Errorf("the clean worker has %d jobs without PUBREL", n)
	}
	connectAgain(c, near, b)
	connectAgain(c, durable, b)
	expectShared(c, []*simulation.Client{clean, durable, other}, jobs, 2)
	startNode(c, a)
	c.AwaitSettled()
	time.Sleep(5 * time.Second)
	expectShared(c, []*simulation.Client{clean, durable, other}, jobs, 2)
}

// queueBacklog leaves jobs in the queue of an offline worker.
func queueBacklog(c *simulation.Cluster, n *simulation.Node) []string {
	disconnect(c, newWorker(c, "absent", true, n))
	jobs := startJobs(connect(c, "pub", 4, true, n), "job", 50)
	time.Sleep(time.Second)
	return jobs
}

func pairBacklogFailsOver(c *simulation.Cluster, a, b *simulation.Node) {
	jobs := queueBacklog(c, a)
	a.Stop()
	sensor := connect(c, "sensor", 4, false, b)
	for _, name := range numbered("state/", 3000) { // makes the merge take several round trips
		sensor.Publish(name, strings.Repeat("x", 1000), 1, true)
	}
	time.Sleep(5 * time.Second)
	first := newWorker(c, "first", false, b)
	expect(c, first, jobs...)
	c.Net.SetDelay(50 * time.Millisecond)
	startNode(c, a)
	second := newWorker(c, "second", false, a)
	time.Sleep(10 * time.Second)
	expectShared(c, []*simulation.Client{first, second}, jobs, 2)
}

func pairCutKeepsBacklog(c *simulation.Cluster, a, b *simulation.Node) {
	jobs := queueBacklog(c, a)
	c.Split(c.Nodes[:1], c.Nodes[1:])
	time.Sleep(5 * time.Second)
	far, near := newWorker(c, "far", false, b), newWorker(c, "near", false, a)
	time.Sleep(time.Minute)
	c.Heal()
	c.AwaitSettled()
	expect(c, near, jobs...)
	expect(c, far)
}

func pairSilentNodeBlocksNoWorker(c *simulation.Cluster, a, b *simulation.Node) {
	c.Net.SetDelay(5 * time.Millisecond)
	worker := newWorker(c, "worker", false, b)
	jobs := startJobs(connect(c, "early", 4, true, a), "old", 300)
	awaitFirstJobs(worker)
	c.Split(c.Nodes[:1], c.Nodes[1:])
	time.Sleep(10 * time.Second)
	before := payloads(worker)
	if len(before) == len(jobs) {
		c.T.Fatal("no job was left at the cut")
	}
	later := startJobs(connect(c, "late", 4, true, b), "new", 50)
	expect(c, worker, append(before, later...)...)
	c.Heal()
	expect(c, worker, append(jobs, later...)...)
}

func pairSplitBrainReleasesIDs(c *simulation.Cluster, a, b *simulation.Node) {
	f := newFailover(c, a)
	c.Split(c.Nodes[:1], c.Nodes[1:])
	time.Sleep(5 * time.Second)
	f.sub.AckOnly = -1
	f.reconnect(a)
	f.sub.Drop()
	time.Sleep(time.Second)
	f.sub.AckOnly = 0
	connectAgain(c, f.sub, b)
	c.Heal()
	c.AwaitSettled()
	time.Sleep(5 * time.Second)
	if n := f.sub.CountUnreleased(); n > 0 {
		c.T.Errorf("the client still holds %d packet identifiers", n)
	}
	expectOnly(c, f.sub, f.sent...)
}
