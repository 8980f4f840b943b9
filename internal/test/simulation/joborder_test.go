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
