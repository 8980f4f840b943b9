package simulation_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

const counterTopics = 8

// sendRound publishes one value on each topic, with a new connection.
func (q *workQueue) sendRound(n *simulation.Node, round int) {
	cl := q.Client(fmt.Sprint("device-", round), 5, false)
	q.Await("the device connects", func() error {
		_, err := cl.Connect(n)
		return err
	})
	defer cl.Disconnect()
	var sent []*simulation.Sending
	for topic := range counterTopics {
		sent = append(sent, cl.Publish(fmt.Sprint("jobs/", topic), fmt.Sprintf("%d:%04d", topic, round), 2, false))
	}
	q.awaitAnswers(sent)
}

// forEachTopicEvent runs a test on a pair and on three nodes. The event concerns node b.
func forEachTopicEvent(t *testing.T, test func(q *workQueue, a, b *simulation.Node, event func())) {
	t.Parallel()
	events := map[string]func(*simulation.Node){"none": func(*simulation.Node) {}, "stop": (*simulation.Node).Stop, "kill": (*simulation.Node).Kill}
	for name, event := range events {
		for _, nodes := range []int{2, 3} {
			t.Run(fmt.Sprintf("%s,nodes=%d", name, nodes), func(t *testing.T) {
				o := pairWith()
				if nodes == 3 {
					o.Nodes, o.Settings = 3, nil
				}
				bubble(t, o, func(c *simulation.Cluster) {
					awaitCopies(c)
					q := &workQueue{Cluster: c, key: groupinfo.Key{Name: "g", Filter: "jobs/#"}}
					test(q, c.Nodes[0], c.Nodes[1], func() { event(c.Nodes[1]) })
					if n := metric(c, "order_yielded"); n != 0 {
						c.T.Errorf("the order has yielded %d times", n)
					}
				})
			})
		}
	}
}

func TestTopicFollowsItsPublisher(t *testing.T) {
	forEachTopicEvent(t, func(q *workQueue, a, b *simulation.Node, event func()) {
		q.declare(groupRules{Policy: "by_topic"})
		for round, n := range []*simulation.Node{b, a, b, b} {
			q.sendRound(n, round)
		}
		event()
		q.sendRound(a, 4)
		w := q.join(q.newWorker("w", true, 10*time.Millisecond), a)
		q.expectFigures(groupFigures{completed: 5 * counterTopics})
		expectTopicOrder(q.T, []*simulation.Client{w})
	})
}

func TestTopicWaitsForARetryOnAnotherNode(t *testing.T) {
	forEachTopicEvent(t, func(q *workQueue, a, b *simulation.Node, event func()) {
		q.declare(groupRules{Policy: "by_topic", RetriesRejected: true, RetryDelay: 20 * time.Second})
		failing := q.newWorker("failing", true, 0)
		failing.Fails = func(simulation.Received) bool { return true }
		q.join(failing, b)
		q.sendRound(a, 0)
		q.sendRound(a, 1)
		q.expectFigures(groupFigures{waiting: counterTopics, retrying: counterTopics})
		failing.Disconnect()
		w := q.join(q.newWorker("w", true, 10*time.Millisecond), a)
		event()
		q.expectFigures(groupFigures{completed: 2 * counterTopics})
		expectTopicOrder(q.T, []*simulation.Client{w})
	})
}
