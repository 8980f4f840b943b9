package simulation_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// This file has nodes that were removed while they were down, and join again with their disks.

func (q *workQueue) rejoin(n, member *simulation.Node) {
	startNode(q.Cluster, n)
	q.Await("the join", func() error { return n.Join(member) })
}

// The metadata forgets which jobs were fetched when the copy of the removed node is deleted.
func TestRejoinedNodeDoesNotEndJobsAgain(t *testing.T) {
	t.Parallel()
	for i := range byte(4) {
		qos, isWiped := 1+i%2, i > 1
		t.Run(fmt.Sprintf("qos=%d,wiped=%v", qos, isWiped), func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
				q.declare(groupRules{Window: 8})
				member := q.join(q.newWorker("w", true, -1), a)
				q.produce(b, qos, numbered("j", 5)...)
				q.expectFigures(groupFigures{inFlight: 5})
				killFirst(q.Cluster)
				member.AckOnly = 0
				reconnectAll(q.Cluster, b, member)
				member.End()
				q.endOutage(true, groupFigures{completed: 5})
				if isWiped { // the node registers the session again
					q.must(a.WipeMetadata())
				}
				q.rejoin(a, b)
				reconnectAll(q.Cluster, b, member)
				time.Sleep(10 * time.Second)
				q.expectFigures(groupFigures{completed: 5})
			})
		})
	}
}

// The other node has inherited the counters of the removed one, and fails before it has given them back.
func TestRejoinedNodeDoesNotInheritItsOwnCounters(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		q.declare(groupRules{})
		w := q.join(q.newWorker("w", false, 0), a)
		q.produce(b, 2, numbered("j", 5)...)
		q.expectFigures(groupFigures{completed: 5})
		w.End()
		killFirst(q.Cluster)
		q.endOutage(true, groupFigures{completed: 5})
		startNode(q.Cluster, a)
		q.must(a.Join(b))
		for !b.Parts().Replica.IsCurrent() {
			time.Sleep(time.Millisecond)
		}
		b.Kill()
		q.Await("the recovery", func() error { return a.GiveUp(b.FullName()) })
		time.Sleep(20 * time.Second)
		q.expectFigures(groupFigures{completed: 5})
	})
}

// Nothing waits for a removed node without a copy, so the job leaves the worker's queue although the worker has it.
func TestExchangeOnARejoinedNodeGetsItsRelease(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith("message_store.copies", "1"), func(c *simulation.Cluster) {
		q := &workQueue{Cluster: c, key: groupinfo.Key{Name: "g", Filter: "jobs"}}
		a, b := c.Nodes[0], c.Nodes[1]
		q.declare(groupRules{})
		member, producer := q.newWorker("w", true, 0), connect(c, "producer", 5, true, b)
		member.AckOnly = 1
		q.join(member, a)
		q.send(producer, 2, "gives b its credit")
		time.Sleep(time.Second)
		c.Net.Partition(a.Name, b.Name) // b keeps the job in its outbox
		q.send(producer, 2, "job")
		time.Sleep(500 * time.Millisecond)
		a.Kill()
		c.Heal()
		c.Await("the recovery", func() error { return b.GiveUp(a.FullName()) })
		time.Sleep(10 * time.Second)
		if member.AckOnly = 0; member.CountUnreleased() != 1 {
			c.T.Fatal("the worker has not got the job")
		}
		q.rejoin(a, b)
		time.Sleep(5 * time.Second)
		expectReleases(c, member, b)
	})
}
