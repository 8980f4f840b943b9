package simulation_test

import (
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// The jobs beyond the first window are stored, and wait for the disk on their way to the member. The last job needs no disk.
func TestJobInMemoryDoesNotOvertakeStoredOnes(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 1}, func(c *simulation.Cluster) {
		n := c.Nodes[0]
		worker, pub := newWorker(c, "worker", false, n), connect(c, "pub", 4, false, n)
		release := n.HangDisk("messages")
		defer release()
		c.Net.SetDelay(100 * time.Millisecond)
		want := startJobs(pub, "early", 10)
		time.Sleep(time.Second)
		want = append(want, startJobs(pub, "late", 1)...)
		time.Sleep(time.Second)
		release()
		(&failover{c: c, sub: worker, sent: want}).check()
	})
}

// The first message passes an outbox, because its packet identifier is stored. The second one does not.
func TestCleanSubscriberKeepsItsOrderAcrossACut(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith("message_store.copies", "1"), func(c *simulation.Cluster) {
		pub, sub := connect(c, "pub", 5, true, c.Nodes[0]), connect(c, "sub", 5, false, c.Nodes[1])
		subscribe(c, sub, "t", 1)
		c.Split(c.Nodes[:1], c.Nodes[1:])
		pub.Publish("t", "1", 2, false)
		time.Sleep(100 * time.Millisecond)
		pub.Publish("t", "2", 1, false)
		time.Sleep(2 * time.Second)
		c.Heal()
		if expectOnly(c, sub, "1", "2"); sub.Got()[0].Payload != "1" {
			c.T.Error("the second message has arrived first")
		}
	})
}
