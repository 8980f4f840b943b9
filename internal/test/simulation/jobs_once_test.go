package simulation_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

func declareJobs(c *simulation.Cluster) {
	d := groupinfo.NewDeclaration(groupinfo.Key{Name: "g", Filter: "jobs"})
	if err := c.Nodes[0].Parts().Meta.PutGroup(c.T.Context(), nil, &d); err != nil {
		c.T.Fatal(err)
	}
	time.Sleep(time.Second)
}

func TestQoS0JobIsNotRepeatedAfterACrash(t *testing.T) {
	t.Parallel()
	for _, isDurable := range []bool{false, true} {
		bubble(t, simulation.Options{Seed: 1, Nodes: 2, Settings: pairSettings}, func(c *simulation.Cluster) {
			declareJobs(c)
			dispatcher, home := c.Nodes[0], c.Nodes[1]
			pub, worker := connect(c, "pub", 5, false, dispatcher), connect(c, "worker", 5, isDurable, home)
			subscribe(c, worker, "$share/g/jobs", 2)
			publish(c, pub, "jobs", "first", 2, false)
			time.Sleep(time.Second)
			pub.Publish("jobs", "once", 0, false)
			for end := time.Now().Add(time.Second); len(payloads(worker)) < 2 && time.Now().Before(end); {
				time.Sleep(100 * time.Microsecond)
			}
			home.Kill()
			other := connect(c, "other", 5, false, dispatcher)
			subscribe(c, other, "$share/g/jobs", 2)
			time.Sleep(15 * time.Second)
			publish(c, pub, "jobs", "last", 2, false)
			expect(c, worker, "first", "once")
			expect(c, other, "last")
		})
	}
}

func TestRemovedNodeReturnsWithoutItsTakenJobs(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 2, Nodes: 3, LeaveTimeout: time.Minute}, func(c *simulation.Cluster) {
		declareJobs(c)
		gone, other := c.Nodes[2], c.Nodes[0]
		publish(c, connect(c, "pub", 5, false, gone), "jobs", "once", 2, false)
		gone.Stop()
		worker := connect(c, "worker", 5, true, other)
		subscribe(c, worker, "$share/g/jobs", 2)
		c.Await("the removal", func() error { return other.Remove(gone.FullName()) })
		for _, step := range []func() error{gone.WipeMetadata, gone.Start, func() error { return gone.Join(other) }} {
			time.Sleep(2 * time.Second)
			if err := step(); err != nil {
				c.T.Fatal(err)
			}
		}
		time.Sleep(5 * time.Second)
		expect(c, worker, "once")
		var accepted uint64
		for _, n := range c.Nodes {
			for _, r := range n.Parts().Groups.Reports() {
				accepted += r.Accepted
			}
		}
		if accepted != 1 {
			c.T.Errorf("the job is counted %d times", accepted)
		}
	})
}

// The job is offered again to the restarted node, which no longer has any member.
func TestJobOutlivesTheNodeOfItsOnlyMember(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 2}, func(c *simulation.Cluster) {
		dispatcher, home := c.Nodes[0], c.Nodes[1]
		pub, worker := connect(c, "pub", 5, false, dispatcher), connect(c, "worker", 5, false, home)
		subscribe(c, worker, "$share/g/jobs", 1)
		publish(c, pub, "jobs", "first", 1, false)
		time.Sleep(time.Second)
		home.PowerOff()
		publish(c, pub, "jobs", "kept", 1, false)
		startNode(c, home)
		c.AwaitSettled()
		time.Sleep(5 * time.Second)
		other := connect(c, "other", 5, false, dispatcher)
		subscribe(c, other, "$share/g/jobs", 1)
		expect(c, other, "kept")
	})
}

func TestJobReturnsFromAMemberWhoseFormerNodeIsDown(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith("message_store.copies", "1"), func(c *simulation.Cluster) {
		survivor, worker := c.Nodes[0], connect(c, "worker", 5, true, c.Nodes[1])
		subscribe(c, worker, "$share/g/jobs", 1)
		c.Nodes[1].Kill()
		worker.Work = 5 * time.Second
		reconnectAll(c, survivor, worker)
		pub := connect(c, "pub", 5, false, survivor)
		publish(c, pub, "jobs", "job", 1, false)
		other := connect(c, "other", 5, false, survivor)
		subscribe(c, other, "$share/g/jobs", 1)
		worker.Drop()
		expect(c, other, "job")
	})
}

// The stopping node passes its jobs on to a node that never gets them, and that has another id after the wipe.
func TestJobsForAVanishedPartitionReturn(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith("message_store.copies", "1"), func(c *simulation.Cluster) {
		dispatcher, home := c.Nodes[0], c.Nodes[1]
		worker := connect(c, "worker", 5, true, home)
		subscribe(c, worker, "$share/g/jobs", 2)
		worker.Work = time.Second
		pub, jobs := connect(c, "pub", 5, false, dispatcher), strings.Split("abcdefghijklmnopqrstuvwxyz", "")
		for _, job := range jobs {
			publish(c, pub, "jobs", job, 2, false)
		}
		home.FillDisk()
		time.Sleep(3 * time.Second)
		dispatcher.Stop()
		home.EmptyDisk()
		home.Stop()
		for _, step := range []func() error{dispatcher.WipeMetadata, home.WipeMetadata, dispatcher.Start, home.Start, func() error { return dispatcher.Join(home) }} {
			time.Sleep(10 * time.Second)
			if err := step(); err != nil {
				c.T.Fatal(err)
			}
		}
		reconnectAll(c, home, worker)
		expect(c, worker, jobs...)
	})
}

// Only the replica of the holder still shows which jobs it has dispatched.
func TestJobsTakenByARemovedHolderAreNotRepeated(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3, LeaveTimeout: time.Minute}, func(c *simulation.Cluster) {
		declareJobs(c)
		var home, holder, third *simulation.Node
		for _, home = range c.Nodes {
			if holder, third = holderOf(c, home); findCurrentHolder(holder) == third.Parts().Node {
				break
			}
		}
		publish(c, connect(c, "pub", 5, false, home), "jobs", "once", 2, false)
		home.Kill()
		time.Sleep(10 * time.Second)
		worker := connect(c, "worker", 5, true, third)
		subscribe(c, worker, "$share/g/jobs", 2)
		expect(c, worker, "once")
		holder.Kill()
		startNode(c, home)
		time.Sleep(10 * time.Second)
		c.Await("the removal", func() error { return third.Remove(holder.FullName()) })
		reconnectAll(c, third, worker)
		expect(c, worker, "once")
	})
}

// A retry that becomes due moves to another segment, which no report of the holder names.
func TestRemovedNodeHoldsItsRetriesUntilItJoins(t *testing.T) {
	t.Parallel()
	o := pairWith("message_store.reassign_after", "0")
	o.Nodes, o.LeaveTimeout = 3, time.Minute
	bubble(t, o, func(c *simulation.Cluster) {
		q := &workQueue{Cluster: c, key: groupinfo.Key{Name: "g", Filter: "jobs"}}
		q.declare(groupRules{RetryDelay: 5 * time.Second, MaxRetryDelay: 5 * time.Second, RetriesRejected: true})
		awaitCopies(c)
		gone, other := c.Nodes[2], c.Nodes[0]
		failing := q.newWorker("failing", false, 0)
		failing.Rejects = "once"
		q.join(failing, gone)
		q.produce(gone, 2, "once")
		q.expectFigures(groupFigures{retrying: 1})
		gone.Kill()
		c.Await("the removal", func() error { return other.Remove(gone.FullName()) })
		worker := newWorker(c, "worker", true, other)
		expect(c, worker, "once")
		for range 2 { // the first process learns of the removal, and ends
			startNode(c, gone)
			time.Sleep(5 * time.Second)
		}
		q.must(gone.Join(other))
		expectOnly(c, worker, "once")
	})
}

// The node is back under another id before its holder has begun to empty the replica.
func TestRemovedNodeReturnsAtOnce(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 2, Nodes: 3, LeaveTimeout: time.Minute}, func(c *simulation.Cluster) {
		declareJobs(c)
		gone, other := c.Nodes[2], c.Nodes[0]
		publish(c, connect(c, "pub", 5, false, gone), "jobs", "once", 2, false)
		time.Sleep(cadence.Until(time.Second) + time.Millisecond)
		gone.Stop()
		c.Await("the removal", func() error { return other.Remove(gone.FullName()) })
		if err := errors.Join(gone.WipeMetadata(), gone.Start(), gone.Join(other)); err != nil {
			c.T.Fatal(err)
		}
		worker := connect(c, "worker", 5, true, other)
		subscribe(c, worker, "$share/g/jobs", 2)
		time.Sleep(5 * time.Second)
		expect(c, worker, "once")
	})
}

// The holder cannot tell whether the other node of a pair dispatches its jobs too. It leaves QoS 0 jobs to that node until it is removed.
func TestQoS0JobIsNotRepeatedInASplitBrain(t *testing.T) {
	t.Parallel()
	for _, isRemoved := range []bool{false, true} {
		bubble(t, pairWith(), func(c *simulation.Cluster) {
			declareJobs(c)
			home, holder := c.Nodes[0], c.Nodes[1]
			awaitCopies(c)
			pub := connect(c, "pub", 5, false, home)
			publish(c, pub, "jobs", "at most once", 0, false)
			publish(c, pub, "jobs", "at least once", 1, false)
			c.Split(c.Nodes[:1], c.Nodes[1:])
			time.Sleep(11 * time.Minute)
			worker := connect(c, "worker", 5, false, holder)
			subscribe(c, worker, "$share/g/jobs", 2)
			time.Sleep(5 * time.Second)
			expect(c, worker, "at least once")
			if r := holder.Parts().Groups.Reports(); len(r) != 1 || r[0].Waiting != 1 {
				c.T.Errorf("the holder does not count the job that it leaves: %+v", r)
			}
			if !isRemoved {
				c.Heal()
			} else if home.Kill(); holder.GiveUp(home.FullName()) != nil {
				c.T.Fatal("the forced recovery has failed")
			}
			time.Sleep(15 * time.Second)
			expect(c, worker, "at least once", "at most once")
		})
	}
}

// The survivor has fetched the member's queue from the replica, and has given the job to another member. The node that was given up still
// has the job in its own version of that queue. In its partition the job would get a new ticket, so that no merge could remove it.
func TestGivenUpNodeReturnsNoJobs(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith("message_store.reassign_after", "3s"), func(c *simulation.Cluster) {
		declareJobs(c)
		survivor, gone := c.Nodes[0], c.Nodes[1]
		awaitCopies(c)
		slow := connect(c, "slow", 5, true, gone)
		slow.Work = time.Hour
		subscribe(c, slow, "$share/g/jobs", 1)
		publish(c, connect(c, "pub", 5, false, survivor), "jobs", "once", 1, false)
		expect(c, slow, "once")
		other := connect(c, "other", 5, true, survivor)
		subscribe(c, other, "$share/g/jobs", 1)
		gone.Kill()
		expect(c, other, "once")
		c.Await("the recovery", func() error { return survivor.GiveUp(gone.FullName()) })
		c.Net.SetDelay(50 * time.Millisecond) // so that the survivor does not fetch the queue at once
		startNode(c, gone)
		c.Await("the join", func() error { return gone.Join(survivor) })
		time.Sleep(5 * time.Second)
		expect(c, other, "once")
	})
}

// The holder dies as soon as its own copy is current, and before the node that has returned has asked it what it has taken.
func TestJobsTakenByACrashedHolderAreNotRepeated(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith(), func(c *simulation.Cluster) {
		home, holder := c.Nodes[0], c.Nodes[1]
		jobs := storeBacklog(c, home)
		home.Kill()
		worker := newWorker(c, "worker", true, holder)
		expect(c, worker, jobs...)
		time.Sleep(5 * time.Second)
		c.Net.SetDelay(20 * time.Millisecond)
		startNode(c, home)
		c.Await("the holder's copy to be current", func() error {
			own, _ := holder.Parts().Meta.Replica(holder.Parts().Node)
			if seen, _ := home.Parts().Meta.Replica(own.Node); seen != own || findCurrentHolder(holder) == 0 {
				return errors.New("it is not, or only one node knows that")
			}
			return nil
		})
		holder.Kill()
		reconnectAll(c, home, worker)
		expectOnly(c, worker, jobs...)
	})
}
