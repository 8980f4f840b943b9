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
			count += int(r.Accepted) - int(r.Completed)
		}
	}
	return count
}
