package simulation_test

import (
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// A job for a durable member is written together with its count. Otherwise a power failure could keep a job without its count, or the
// count of a job that the publisher has to send again.
func TestCountsOfAGroupAfterAPowerFailure(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		isDeclared, isMemberDown bool
		qos                      byte
		age                      time.Duration
	}{
		"declared":              {isDeclared: true, qos: 1, age: 50 * time.Millisecond},
		"declared, member down": {isDeclared: true, isMemberDown: true, qos: 1, age: 500 * time.Millisecond},
		"QoS 2":                 {qos: 2, age: 50 * time.Millisecond},
		"QoS 2, member down":    {isMemberDown: true, qos: 2, age: 500 * time.Millisecond},
		"QoS 1":                 {qos: 1, age: 50 * time.Millisecond},
		"QoS 1, member down":    {isMemberDown: true, qos: 1, age: 500 * time.Millisecond},
		"QoS 1, older":          {qos: 1, age: 3 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, pairWith(), func(c *simulation.Cluster) {
				dispatcher, home := c.Nodes[0], c.Nodes[1]
				if tc.isDeclared {
					declareJobs(c)
				}
				pub, worker := connect(c, "pub", 5, true, dispatcher), newWorker(c, "worker", true, home)
				awaitCopies(c)
				publish(c, pub, "jobs", "first", 2, false)
				time.Sleep(3*time.Second + cadence.Until(time.Second) - 200*time.Millisecond)
				if tc.isMemberDown {
					home.PowerOff()
				}
				pub.Publish("jobs", "last", tc.qos, false)
				time.Sleep(tc.age)
				dispatcher.PowerOff()
				if tc.isMemberDown {
					startNode(c, home)
				}
				startNode(c, dispatcher)
				c.AwaitSettled()
				for _, cl := range []*simulation.Client{pub, worker} {
					cl.Drop()
					mustResume(c, cl, home)
				}
				time.Sleep(10 * time.Second)
				if got := slices.Compact(payloads(worker)); !slices.Equal(got, []string{"first", "last"}) {
					c.T.Errorf("the worker has got %v", got)
				}
				if open := countUnfinishedJobs(c); open != 0 {
					c.T.Errorf("accepted and completed differ by %d", open)
				}
			})
		})
	}
}

func countUnfinishedJobs(c *simulation.Cluster) (count int) {
	for _, n := range c.Nodes {
		for _, r := range n.Parts().Groups.Reports() {
			count += int(r.Accepted) - int(r.Completed) - int(r.Dead) // an interrupted exchange leaves a dead letter
		}
	}
	return count
}

// The dispatcher does not store the job of a clean publisher. A fault at any moment of its way must leave it counted once.
func TestJobOfACleanPublisherIsCountedOnce(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(c *simulation.Cluster, worker *simulation.Client){
		"the dispatcher fails":    func(c *simulation.Cluster, _ *simulation.Client) { powerCycle(c, c.Nodes[0]) },
		"the worker's node fails": func(c *simulation.Cluster, _ *simulation.Client) { powerCycle(c, c.Nodes[1]) },
		"the worker leaves a failed node": func(c *simulation.Cluster, worker *simulation.Client) {
			c.Nodes[1].Kill()
			time.Sleep(10 * time.Second)
			mustResume(c, worker, c.Nodes[0])
			time.Sleep(5 * time.Second)
			startNode(c, c.Nodes[1])
		},
	} {
		for _, age := range []time.Duration{15 * time.Millisecond, 45 * time.Millisecond} {
			t.Run(name+" after "+age.String(), func(t *testing.T) {
				bubble(t, pairWith(), func(c *simulation.Cluster) {
					pub, worker := connect(c, "pub", 5, false, c.Nodes[0]), newWorker(c, "worker", true, c.Nodes[1])
					awaitCopies(c)
					publish(c, pub, "jobs", "first", 2, false)
					c.Net.SetRoundTrip(20 * time.Millisecond)
					time.Sleep(2 * time.Second)
					startJobs(pub, "job", 3)
					time.Sleep(age)
					fault(c, worker)
					c.AwaitSettled()
					worker.Drop()
					mustResume(c, worker, c.Nodes[0])
					time.Sleep(10 * time.Second)
					expectCounts(c, len(worker.Got()))
				})
			})
		}
	}
}

func expectCounts(c *simulation.Cluster, jobs int) {
	accepted := 0
	for _, n := range c.Nodes {
		for _, r := range n.Parts().Groups.Reports() {
			accepted += int(r.Accepted)
		}
	}
	if open := countUnfinishedJobs(c); accepted != jobs || open != 0 {
		c.T.Errorf("%d jobs count as accepted and %d as finished, want %d", accepted, accepted-open, jobs)
	}
}

// The worker's node has stored and counted a job, but its answer is lost. The next owner gets the same offer before it can merge that queue.
func TestJobInDoubtIsCountedOnce(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith("message_store.copies", "1"), func(c *simulation.Cluster) {
		dispatcher, home := c.Nodes[0], c.Nodes[1]
		pub, worker := connect(c, "pub", 5, false, dispatcher), newWorker(c, "worker", true, home)
		publish(c, pub, "jobs", "first", 2, false)
		time.Sleep(2 * time.Second)
		c.Net.Partition(home.Name, dispatcher.Name)
		worker.Drop()
		pub.Publish("jobs", "last", 2, false)
		time.Sleep(200 * time.Millisecond)
		home.PowerOff()
		time.Sleep(20 * time.Second)
		mustResume(c, worker, dispatcher)
		time.Sleep(5 * time.Second)
		c.Net.Heal()
		startNode(c, home)
		c.AwaitSettled()
		time.Sleep(10 * time.Second)
		expectCounts(c, 2)
	})
}
