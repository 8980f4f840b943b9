package simulation_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// subscribeExpiring connects a client whose session lasts for some seconds after its connection.
func subscribeExpiring(c *simulation.Cluster, id string, seconds uint32, n *simulation.Node, filter string) *simulation.Client {
	c.T.Helper()
	cl := c.Client(id, 5, true)
	cl.Expiry = seconds
	if _, err := cl.Connect(n); err != nil {
		c.T.Fatalf("connecting %s: %v", id, err)
	}
	subscribe(c, cl, filter, 2)
	return cl
}

func expectSessionCount(c *simulation.Cluster, n *simulation.Node, want int) {
	c.T.Helper()
	if got := n.Parts().Meta.View().SessionCount(); got != want {
		c.T.Fatalf("%s has %d sessions, want %d", n.Name, got, want)
	}
}

// One client changes sides, and another one stays connected. Either journal may be merged first.
func TestExpiryDuringACutSparesTheOtherSide(t *testing.T) {
	t.Parallel()
	for first := range 2 {
		bubble(t, pairWith("message_store.reassign_after", "30s"), func(c *simulation.Cluster) {
			a, b := c.Nodes[first], c.Nodes[1-first]
			awaitCopies(c)
			mover, stayer := subscribeExpiring(c, "mover", 10, a, "news"), subscribeExpiring(c, "stayer", 10, b, "news")
			c.Split(c.Nodes[:1], c.Nodes[1:])
			mustResume(c, mover, b)
			time.Sleep(20 * time.Second)
			expectSessionCount(c, a, 2)
			time.Sleep(2 * time.Minute)
			expectSessionCount(c, a, 1)

			c.Heal()
			c.AwaitSettled()
			time.Sleep(20 * time.Second)
			publish(c, connect(c, "pub", 5, false, a), "news", "after", 2, false)
			expect(c, mover, "after")
			expect(c, stayer, "after")
		})
	}
}

func TestSessionThatExpiredOnASurvivorStaysEnded(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		returner := subscribeExpiring(q.Cluster, "returner", 20, b, "old")
		returner.Disconnect()
		subscribeExpiring(q.Cluster, "absent", 20, b, "old").Disconnect()
		subscribeExpiring(q.Cluster, "on the other node", 20, a, "old")
		killFirst(q.Cluster)
		expectSessionCount(q.Cluster, b, 3)
		time.Sleep(90 * time.Second)
		expectSessionCount(q.Cluster, b, 0)
		returner.Expiry = 3600
		if isPresent, err := returner.Connect(b); isPresent || err != nil {
			q.T.Fatalf("present: %t, %v", isPresent, err)
		}
		subscribe(q.Cluster, returner, "new", 2)

		powerCycle(q.Cluster, b)
		startNode(q.Cluster, a)
		time.Sleep(time.Minute)
		expectSessionCount(q.Cluster, a, 1)
		mustResume(q.Cluster, returner, a)
		publish(q.Cluster, returner, "old", "old", 2, false)
		publish(q.Cluster, returner, "new", "new", 2, false)
		expect(q.Cluster, returner, "new")
	})
}

// The crashed node still has the jobs in its version of the worker's queue.
func TestExpiryOnASurvivorRepeatsNoJob(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		q.declare(groupRules{Window: 8})
		worker := q.newWorker("w", true, -1)
		worker.Expiry = 30
		q.join(worker, a)
		q.produce(b, 2, numbered("j", 5)...)
		q.expectFigures(groupFigures{inFlight: 5})
		killFirst(q.Cluster)
		worker.AckOnly = 0
		mustResume(q.Cluster, worker, b)
		q.expectFigures(groupFigures{completed: 5})
		worker.Disconnect()
		time.Sleep(90 * time.Second)
		expectSessionCount(q.Cluster, b, 1) // the producer
		q.endOutage(false, groupFigures{completed: 5})
		expectSessionCount(q.Cluster, a, 1)
	})
}

// The session has expired by the time that the survivor adopts it.
func TestAdoptedSessionEndsItsJobsOnce(t *testing.T) {
	t.Parallel()
	for seed := range uint64(8) {
		o := pairWith("message_store.reassign_after", "10s")
		o.Seed, o.SyncTime = seed, 5*time.Millisecond
		bubble(t, o, func(c *simulation.Cluster) {
			q, a, b := &workQueue{Cluster: c, key: groupinfo.Key{Name: "g", Filter: "jobs"}}, c.Nodes[0], c.Nodes[1]
			awaitCopies(c)
			q.declare(groupRules{})
			worker := q.newWorker("w", true, -1)
			worker.Expiry = 5
			q.join(worker, a)
			q.produce(b, 2, "job")
			time.Sleep(time.Second)
			worker.Disconnect()
			time.Sleep(time.Second)
			killFirst(c)
			q.join(q.newWorker("other", true, 0), b)
			time.Sleep(10 * time.Second)
			q.expectFigures(groupFigures{dead: 1, letters: 1})
			q.endOutage(false, groupFigures{dead: 1, letters: 1})
		})
	}
}

// The restart stands for the upgrade of a node on which no session has expired.
func TestExpiryEmptiesAFullJournalAfterARestart(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith("metadata.max_overlay_commands", "60", "message_store.reassign_after", "20s"), func(c *simulation.Cluster) {
		survivor := killFirst(c)
		for i := 0; !survivor.Parts().Meta.IsOverlayFull(); i++ {
			visitor := c.Client(fmt.Sprint("visitor", i), 5, true)
			visitor.Expiry = 30
			if _, err := visitor.Connect(survivor); err == nil {
				visitor.Disconnect()
			}
		}
		powerCycle(c, survivor)
		time.Sleep(2 * time.Minute)
		expectSessionCount(c, survivor, 0)
		if n := survivor.Parts().Meta.Status().Overlay; n > 5 {
			c.T.Errorf("the journal has %d commands", n)
		}
		connect(c, "next", 5, true, survivor)
	})
}
