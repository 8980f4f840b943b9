package simulation_test

import (
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// The first node of the new cluster joins nobody and gets another holder, but has to learn which jobs its former holder has dispatched.
func TestTakenJobsStayDoneAfterAllMetadataIsWiped(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Nodes: 3}, func(c *simulation.Cluster) {
		awaitCopies(c)
		q, first := &workQueue{Cluster: c, key: groupinfo.Key{Name: "g", Filter: "jobs"}}, c.Nodes[0]
		holder, third := holderOf(c, first)
		jobs := queueBacklog(c, first)
		first.Stop()
		worker := newWorker(c, "worker", true, holder)
		expect(c, worker, jobs...)
		holder.Stop()
		third.Stop()
		startWiped(c)
		for _, n := range []*simulation.Node{third, holder} {
			mustJoin(c, n, first)
			time.Sleep(2 * time.Second)
		}
		mustResume(c, worker, holder)
		q.expectFigures(groupFigures{completed: len(jobs)})
		expect(c, worker, jobs...)
	})
}

// startWiped starts stopped nodes without their metadata.
func startWiped(c *simulation.Cluster) {
	for _, n := range c.Nodes {
		if err := n.WipeMetadata(); err != nil {
			c.T.Fatal(err)
		}
		mustStart(c, n)
	}
}

// wipeAndJoin calls startWiped, and joins the other nodes to the first one.
func wipeAndJoin(c *simulation.Cluster) {
	startWiped(c)
	for _, n := range c.Nodes[1:] {
		mustJoin(c, n, c.Nodes[0])
	}
	c.AwaitSettled()
}

// While a stored session is registered again, it looks like an online member, to which the jobs of an offline one would go.
func TestWipedNodeKeepsJobsInTheirQueues(t *testing.T) {
	t.Parallel()
	o := pairWith()
	o.SyncTime, o.HasSteadySyncs = 30*time.Millisecond, true
	bubble(t, o, func(c *simulation.Cluster) {
		home, holder := c.Nodes[0], c.Nodes[1]
		awaitCopies(c)
		for _, id := range numbered("absent", 20) {
			newWorker(c, id, true, home).Disconnect()
		}
		slow := newWorker(c, "slow", true, home)
		slow.Work = time.Hour
		publish(c, connect(c, "pub", 5, false, home), "jobs", "once", 1, false)
		expect(c, slow, "once")
		disconnect(c, slow)
		home.Stop()
		worker := newWorker(c, "worker", true, holder)
		time.Sleep(10 * time.Second)
		expect(c, worker, "once")
		holder.Stop()
		wipeAndJoin(c)
		mustResume(c, worker, holder)
		time.Sleep(5 * time.Second)
		expect(c, worker, "once")
	})
}

// A node that stops passes its jobs on over a slow link. After the wipe, it cannot tell which node has them.
func TestPassedJobsStayDoneAfterAllMetadataIsWiped(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Nodes: 2, Settings: map[string]string{"message_store.copies": "1", "shutdown_timeout": "30s"}}, func(c *simulation.Cluster) {
		first, heir := c.Nodes[0], c.Nodes[1]
		worker := newWorker(c, "worker", true, heir)
		worker.Work = 200 * time.Millisecond
		jobs := startJobs(connect(c, "pub", 4, true, first), "job", 50)
		time.Sleep(time.Second)
		c.Net.SetDelay(100 * time.Millisecond)
		first.Stop()
		time.Sleep(30 * time.Second)
		heir.Stop()
		wipeAndJoin(c)
		mustResume(c, worker, heir)
		time.Sleep(30 * time.Second)
		expectShared(c, []*simulation.Client{worker}, jobs, 2)
	})
}

// The job is in the queue of a worker whose session expires when its removed node has started again.
func TestQueuedJobOfARemovedNodeStaysUntilItsJoin(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith(), func(c *simulation.Cluster) {
		home, holder := c.Nodes[0], c.Nodes[1]
		awaitCopies(c)
		declareJobs(c)
		absent, jobs := c.Client("absent", 5, true), []string{"job"}
		absent.Expiry, absent.AckOnly = 2, -1
		reconnectAll(c, home, absent)
		subscribe(c, absent, "$share/g/jobs", 2)
		publish(c, connect(c, "pub", 4, true, home), "jobs", "job", 1, false)
		time.Sleep(2 * time.Second)
		home.Kill()
		c.Await("the recovery", func() error { return holder.GiveUp(home.FullName()) })
		worker := newWorker(c, "worker", true, holder)
		expectOnly(c, worker, jobs...)

		if err := home.WipeMetadata(); err != nil {
			c.T.Fatal(err)
		}
		mustStart(c, home)
		if time.Sleep(5 * time.Second); !home.Parts().Groups.HasQueuedJobs() {
			c.T.Error("the job has left its queue, and has lost the ticket by which the cluster knows it")
		}
		c.Await("the join", func() error { return home.Join(holder) })
		expectOnly(c, worker, jobs...)
	})
}
