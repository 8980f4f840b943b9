package chaos

import (
	"context"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

var (
	growthTable = flag.Bool("growth-table", false, "run every shape of TestBacklogsKeepToTheBudget with every event, instead of a sample")
	growthTimes = flag.Int("growth-times", 10, "how many times their usual size the shapes of TestBacklogsKeepToTheBudget have")
)

const (
	growthBudget = 256 << 20
	// maxPeak is the resident size that a node must stay below, as a multiple of its budget.
	maxPeak = 1.3

	// The limit for the link. A payload crosses it to its receiver's node, to the second copy of each store that has it, and once more
	// with each store that is copied again. An entry is offered, answered, copied and deleted, and a session is registered in the metadata.
	maxCrossings    = 6
	bytesPerEntry   = 2 << 10
	bytesPerSession = 16 << 10
	idleBytes       = 8 << 20
)

// shape is a backlog. At ten times its usual size, a node that keeps it in memory once for each consumer needs about twice its budget.
// All consumers begin as offline durable sessions on the second node.
type shape struct {
	name      string
	consumers int
	// prefix is put before the filter for a consumer's own messages.
	prefix string
	// Every consumer gets the same shared messages, and then its own.
	shared, own portion
	// isSpooled: the first node accepts the messages while the second is unreachable. Otherwise the second accepts them before the event.
	isSpooled bool
}

type portion struct{ count, size int }

func (s shape) distinctBytes() int {
	return s.shared.count*s.shared.size + s.consumers*s.own.count*s.own.size
}

func (s shape) perConsumer() int { return s.shared.count + s.own.count }

// event interrupts the second node, and lets the consumers read their backlog.
type event struct {
	name string
	run  func(*growthCell, context.Context)
	// mayRepeat: both nodes may serve alone, so that a message may arrive twice.
	mayRepeat bool
}

// TestBacklogsKeepToTheBudget runs two nodes with the settings of a production cluster, and QoS 2.
func TestBacklogsKeepToTheBudget(t *testing.T) {
	if skipRace(t); testing.Short() {
		t.Skip("moves hundreds of megabytes; not with -short")
	}
	t.Parallel()
	sample := []string{"broadcast/move", "outboxes/restart"}
	n := *growthTimes
	for _, s := range []shape{
		{name: "broadcast", consumers: 100 * n, shared: portion{2, 256 << 10}},
		{name: "groups", consumers: 20 * n, prefix: "$share/workers/", own: portion{32, 64 << 10}},
		{name: "outboxes", consumers: 100 * n, shared: portion{2, 256 << 10}, own: portion{1, 2 << 10}, isSpooled: true},
		{name: "deep-queue", consumers: 1, own: portion{1280 * n, 32 << 10}},
	} {
		for _, e := range []event{
			{name: "restart", run: (*growthCell).restart},
			{name: "crash", run: (*growthCell).crashAndReturn, mayRepeat: true},
			{name: "move", run: (*growthCell).move},
			{name: "cut", run: (*growthCell).cut, mayRepeat: true},
		} {
			if name := s.name + "/" + e.name; *growthTable || slices.Contains(sample, name) {
				t.Run(name, func(t *testing.T) { runGrowthCell(t, s, e) })
			}
		}
	}
}

// growthCell is one shape with one event.
type growthCell struct {
	*ring
	shape
	first, second *clustertest.Node
	relays        []*relay
	fleet         *fleet

	peaks map[string]int // of the resident size, by node
}

func runGrowthCell(t *testing.T, s shape, e event) {
	ctx, cancel := context.WithTimeout(t.Context(), 30*patience)
	defer cancel()
	c := &growthCell{shape: s, peaks: map[string]int{}}
	c.ring, c.relays = newRelayedRing(ctx, t, 1, 2, append(clustertest.PairTuning(), fmt.Sprintf("memory_budget = %dMB", growthBudget>>20))...)
	c.first, c.second = c.nodes[0], c.nodes[1]
	c.awaitSecondCopies(ctx)
	c.fleet = newFleet(ctx, c.ring, s, c.second)
	defer c.fleet.stop()
	defer c.checkCosts() // they often explain why the backlog has not drained
	if !s.isSpooled {
		c.fleet.publish(ctx, c.second)
		c.awaitSecondCopies(ctx) // on a busy machine, a copy may have fallen behind
	}
	e.run(c, ctx)
	c.whole(ctx)
	c.awaitSecondCopies(ctx)
	c.await(ctx, c.checkEmpty)
	if n := c.fleet.repeats.Load(); n > 0 && !e.mayRepeat {
		t.Errorf("%d messages arrived twice", n)
	}
}

func (c *growthCell) restart(ctx context.Context) {
	c.stopSecond()
	c.spool(ctx)
	c.start(ctx, c.second)
	c.fleet.drain(ctx, c.second, c.consumers)
}

func (c *growthCell) crashAndReturn(ctx context.Context) {
	c.recordPeak(c.second)
	c.kill(c.second)
	c.connectHalfAlone(ctx)
	c.fleet.awaitMessages(ctx)
	c.start(ctx, c.second)
	c.fleet.drain(ctx, c.second, c.consumers/2)
}

func (c *growthCell) move(ctx context.Context) {
	if c.isSpooled { // the sessions move while the outboxes are sent to their former node
		c.stopSecond()
		c.spool(ctx)
		c.start(ctx, c.second)
	}
	c.fleet.drain(ctx, c.first, c.consumers)
}

func (c *growthCell) cut(ctx context.Context) {
	restore := c.cutAll(c.relays)
	defer restore()
	c.connectHalfAlone(ctx)
	if c.prefix == "" { // jobs wait for a silent node, because it may still be dispatching them
		c.fleet.awaitMessages(ctx)
	}
	restore()
	c.fleet.drain(ctx, c.second, c.consumers/2)
}

// connectHalfAlone connects the larger half of the consumers to the first node, when that has lost the second.
func (c *growthCell) connectHalfAlone(ctx context.Context) {
	c.await(ctx, func(ctx context.Context) error {
		members, err := c.first.Members(ctx)
		if err == nil && members[1].Running {
			err = fmt.Errorf("%s still sees %s", c.first.Name, c.second.Name)
		}
		return err
	})
	c.spool(ctx)
	c.fleet.connect(c.first, c.consumers-c.consumers/2)
}

func (c *growthCell) spool(ctx context.Context) {
	if c.isSpooled {
		c.fleet.publish(ctx, c.first)
	}
}

// stopSecond measures the node until its process has ended.
func (c *growthCell) stopSecond() {
	stopped := make(chan error, 1)
	go func() { stopped <- c.second.Stop(patience) }()
	for {
		c.recordPeak(c.second)
		select {
		case err := <-stopped:
			if err != nil {
				c.t.Fatal(err)
			}
			return
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func (c *growthCell) awaitSecondCopies(ctx context.Context) {
	c.await(ctx, func(ctx context.Context) error {
		return clustertest.CheckCopies(ctx, clustertest.CopyCurrent, c.nodes...)
	})
}

// recordPeak reads the highest resident size that the process of a node has had. A process that has ended has none.
func (c *growthCell) recordPeak(n *clustertest.Node) {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID()))
	_, line, _ := strings.Cut(string(status), "VmHWM:")
	var kib int
	if _, err := fmt.Sscan(line, &kib); err == nil {
		c.peaks[n.Name] = max(c.peaks[n.Name], kib<<10)
	}
}

func (c *growthCell) checkEmpty(ctx context.Context) error {
	for _, n := range c.nodes {
		counters, err := n.Counters(ctx)
		if err != nil {
			return err
		}
		for _, name := range []string{"queue_message_waiting", "cluster_spool_bytes", "queue_message_drop"} {
			if value, ok := counters[name]; !ok || value != 0 {
				return fmt.Errorf("%s has %s = %d", n.Name, name, value)
			}
		}
	}
	return nil
}

func (c *growthCell) checkCosts() {
	for _, n := range c.nodes {
		c.recordPeak(n)
		ratio := float64(c.peaks[n.Name]) / growthBudget
		if c.t.Logf("%s took %.2f times its budget", n.Name, ratio); ratio == 0 || ratio >= maxPeak {
			c.t.Errorf("the memory of %s must stay below %v times its budget", n.Name, maxPeak)
		}
	}
	sent := c.relays[0].bytes.Load() + c.relays[1].bytes.Load()
	limit := int64(maxCrossings*c.distinctBytes() + c.consumers*(bytesPerSession+c.perConsumer()*bytesPerEntry) + idleBytes)
	if c.t.Logf("%d MiB crossed the link for %d KiB of distinct data", sent>>20, c.distinctBytes()>>10); sent > limit {
		c.t.Errorf("at most %d MiB may cross the link", limit>>20)
	}
}
