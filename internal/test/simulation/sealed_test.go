package simulation_test

import (
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// stopWithBacklog stops the first node as planned, with five messages for a session and the same five for a group.
func stopWithBacklog(c *simulation.Cluster) (f *failover, worker *simulation.Client) {
	worker = connect(c, "worker", 5, true, c.Nodes[0])
	subscribe(c, worker, "$share/g/t", 2)
	worker.Disconnect()
	f = newFailover(c, c.Nodes[0])
	f.home.Stop()
	return f, worker
}

func reconnectAll(c *simulation.Cluster, n *simulation.Node, clients ...*simulation.Client) {
	for _, cl := range clients {
		c.Await(cl.ID+" connects", func() error {
			_, err := cl.Connect(n)
			return err
		})
	}
	time.Sleep(10 * time.Second)
}

func TestSealedNodeAloneRepeatsNothing(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith("shutdown_timeout", "30s"), func(c *simulation.Cluster) {
		f, worker := stopWithBacklog(c)
		other := c.Nodes[1]
		reconnectAll(c, other, f.sub, worker)
		expect(c, worker, f.sent...)
		other.Stop()
		startNode(c, f.home)
		reconnectAll(c, f.home, f.sub, worker, f.pub)
		f.publish(1)
		expectOnly(c, f.sub, f.sent[:len(f.sent)-1]...) // the new message waits behind those of its topic that are held
		expect(c, worker, f.sent...)
		startNode(c, other)
		c.AwaitSettled()
		expectOnly(c, f.sub, f.sent...)
		expect(c, worker, f.sent...)
	})
}

func TestSealedNodeWithholdsAcrossRestarts(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith("shutdown_timeout", "30s"), func(c *simulation.Cluster) {
		f, worker := stopWithBacklog(c)
		reconnectAll(c, c.Nodes[1], f.sub, worker)
		c.Nodes[1].Stop()
		for _, end := range []func(){f.home.Stop, f.home.Kill} {
			startNode(c, f.home)
			time.Sleep(5 * time.Second)
			end()
		}
		startNode(c, f.home)
		reconnectAll(c, f.home, f.sub, worker)
		expect(c, f.sub, f.sent...)
		expect(c, worker, f.sent...)
	})
}

func TestSealedNodeAloneReleasesItsBacklog(t *testing.T) {
	t.Parallel()
	for name, release := range map[string]func(*simulation.Cluster){
		"the other node returns": func(c *simulation.Cluster) { startNode(c, c.Nodes[1]) },
		"reassign_after passes":  func(*simulation.Cluster) { time.Sleep(2 * time.Minute) },
		"the operator gives up": func(c *simulation.Cluster) {
			c.Await("the recovery", func() error { return c.Nodes[0].GiveUp(c.Nodes[1].FullName()) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			o := pairWith("shutdown_timeout", "30s", "message_store.reassign_after", "2m")
			o.LeaveTimeout = time.Minute
			bubble(t, o, func(c *simulation.Cluster) {
				f, worker := stopWithBacklog(c)
				c.Nodes[1].Stop()
				startNode(c, f.home)
				reconnectAll(c, f.home, f.sub, worker)
				expect(c, f.sub)
				expect(c, worker)
				release(c)
				expect(c, f.sub, f.sent...)
				expect(c, worker, f.sent...)
			})
		})
	}
}

// A majority does not replace the report of the holder, which has dispatched the jobs since the seal.
func TestSealedNodeWaitsForItsHolderDespiteAMajority(t *testing.T) {
	t.Parallel()
	o := pairWith("message_store.reassign_after", "5m")
	o.Nodes = 3
	bubble(t, o, func(c *simulation.Cluster) {
		home := c.Nodes[0]
		holder, third := holderOf(c, home)
		jobs := queueBacklog(c, home)
		home.Stop()
		worker := newWorker(c, "present", true, third)
		expect(c, worker, jobs...)
		holder.Kill()
		startNode(c, home)
		other := newWorker(c, "other", true, home)
		expectOnly(c, other)
		startNode(c, holder)
		c.AwaitSettled()
		expectOnly(c, other)
		expect(c, worker, jobs...)
	})
}
