package simulation_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// runOnSlowDisks is runWorkQueue on a pair that needs several tenths of a second to bring a job.
func runOnSlowDisks(t *testing.T, test func(q *workQueue, a, b *simulation.Node)) {
	t.Parallel()
	o := pairWith()
	o.SyncTime = 100 * time.Millisecond
	bubble(t, o, func(c *simulation.Cluster) {
		awaitCopies(c)
		test(&workQueue{Cluster: c, key: groupinfo.Key{Name: "g", Filter: "jobs"}}, c.Nodes[0], c.Nodes[1])
	})
}

func TestWindowCoversTheDelayOfTheCluster(t *testing.T) {
	t.Parallel()
	for _, qos := range []byte{1, 2} {
		t.Run(fmt.Sprint(qos), func(t *testing.T) {
			runOnSlowDisks(t, func(q *workQueue, a, b *simulation.Node) {
				const work, period = 20 * time.Millisecond, 15 * time.Second
				q.declare(groupRules{})
				q.produce(a, qos, numbered("j", 1000)...)
				w := q.newWorker("w", true, work)
				w.DeliversAtRelease = true
				q.join(w, b)
				time.Sleep(5 * time.Second)
				before := len(w.Done())
				time.Sleep(period)
				busyShare := float64(len(w.Done())-before) * float64(work) / float64(period)
				if q.T.Logf("the worker was busy for %.0f %% of the time", 100*busyShare); busyShare < 0.7 {
					q.T.Fail()
				}
			})
		})
	}
}

func TestNextJobOfASlowWorkerWaitsUnsent(t *testing.T) {
	runOnSlowDisks(t, func(q *workQueue, a, b *simulation.Node) {
		const jobs = 40
		q.declare(groupRules{BuriesUnconfirmed: true})
		q.produce(a, 2, numbered("j", jobs)...)
		w := q.join(q.newWorker("slow", true, 300*time.Millisecond), b)
		for began := time.Now(); ; time.Sleep(20 * time.Millisecond) {
			withClient := len(w.Got()) - len(w.Done())
			if withClient > 1 || time.Since(began) > time.Minute {
				q.T.Fatalf("the worker holds %d jobs after %d", withClient, len(w.Done()))
			}
			if len(w.Done()) >= 10 && withClient == 1 && b.Parts().Groups.Reports()[0].Members[0].InFlight == 2 {
				break
			}
		}
		w.Drop()
		q.join(q.newWorker("other", true, 0), a)
		q.expectFigures(groupFigures{completed: jobs - 1, dead: 1, letters: 1})
	})
}

func TestQoS0JobsDoNotMakeASlowWorkerLookFast(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		q.declare(groupRules{BuriesUnconfirmed: true})
		p := connect(q.Cluster, "mixed", 5, false, a)
		for i, payload := range numbered("j", 120) {
			publish(q.Cluster, p, "jobs", payload, []byte{2, 1, 0, 0, 2, 0}[i%6], false)
		}
		w := q.join(q.newWorker("slow", true, 500*time.Millisecond), b)
		for began := time.Now(); len(w.Got()) < 120; time.Sleep(100 * time.Millisecond) {
			if held := b.Parts().Groups.Reports()[0].Members[0].InFlight; held > 3 || time.Since(began) > 2*time.Minute {
				q.T.Fatalf("the worker holds %d jobs after %d", held, len(w.Done()))
			}
		}
	})
}

func TestFixedWindowAppliesOrNamesItsLimit(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		version  byte
		settings []string
		jobs     int
		limit    groupinfo.WindowLimit
	}{
		"MQTT 3":                    {4, []string{"max_inflight_messages", "20"}, 50, ""},
		"MQTT 3, a higher limit":    {4, []string{"max_inflight_messages", "1000"}, 50, ""},
		"MQTT 3, a lower limit":     {4, []string{"max_inflight_messages", "30"}, 30, groupinfo.LimitInflightMessages},
		"MQTT 5":                    {5, nil, 20, groupinfo.LimitReceiveMaximum},
		"MQTT 5, operator's limits": {5, []string{"receive_max_client", "5"}, 5, groupinfo.LimitReceiveMaxClient},
	} {
		t.Run(name, func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
				q.declare(groupRules{Window: 50})
				q.produce(a, 2, numbered("j", 100)...)
				w := q.Client("w", c.version, true)
				w.AckOnly = -1
				q.join(w, b)
				q.expectFigures(groupFigures{waiting: 100 - c.jobs, inFlight: c.jobs})
				time.Sleep(time.Second)
				if m := b.Parts().Groups.Reports()[0].Members[0]; len(w.Got()) != c.jobs || m.Window != c.jobs || m.WindowLimit != c.limit {
					q.T.Errorf("the worker got %d jobs, and is reported as %+v", len(w.Got()), m)
				}
			}, c.settings...)
		})
	}
}
