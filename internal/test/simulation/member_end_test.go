package simulation_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// eachEndOfAnOutage kills the node of a durable member that holds five jobs, and calls during. Then the node returns, or is removed.
func eachEndOfAnOutage(t *testing.T, during func(q *workQueue, member *simulation.Client), want map[byte]groupFigures) {
	t.Parallel()
	for qos, figures := range want {
		for _, isRemoved := range []bool{false, true} {
			t.Run(fmt.Sprintf("qos=%d,removed=%v", qos, isRemoved), func(t *testing.T) {
				runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
					q.declare(groupRules{})
					member := q.join(q.newWorker("w", true, -1), a)
					q.produce(b, qos, numbered("j", 5)...)
					q.expectFigures(groupFigures{inFlight: 5})
					killFirst(q.Cluster)
					if during(q, member); isRemoved {
						q.must(b.GiveUp(a.FullName()))
					} else {
						startNode(q.Cluster, a)
					}
					time.Sleep(20 * time.Second)
					q.expectFigures(figures)
				})
			})
		}
	}
}

func TestJobsOfAFetchedQueueEndOnce(t *testing.T) {
	eachEndOfAnOutage(t, func(q *workQueue, member *simulation.Client) {
		member.AckOnly = 0
		reconnectAll(q.Cluster, q.Nodes[1], member)
		member.End()
	}, map[byte]groupFigures{1: {completed: 5}, 2: {completed: 5}})
}

func TestJobsOutliveACleanStartOnAnotherNode(t *testing.T) {
	eachEndOfAnOutage(t, func(q *workQueue, member *simulation.Client) {
		reconnectAll(q.Cluster, q.Nodes[1], q.newWorker(member.ID, false, 0))
	}, map[byte]groupFigures{1: {waiting: 5}, 2: {dead: 5, letters: 5}})
}
