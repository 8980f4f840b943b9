package simulation_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// This file has the rule that only a node's own machine can report its end.

// routeThroughProxy makes the nodes of a pair reconnect through a proxy.
func (q *workQueue) routeThroughProxy(a, b *simulation.Node) {
	q.Net.StartProxy(a.Name, b.Name)
	q.Net.Reset(a.Name, b.Name)
	time.Sleep(10 * time.Second)
	q.AwaitSettled()
}

func TestRefusalOfAMiddleboxRepeatsNoJob(t *testing.T) {
	t.Parallel()
	for _, isProxy := range []bool{true, false} {
		t.Run(fmt.Sprint("proxy=", isProxy), func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
				q.declare(groupRules{})
				if isProxy {
					q.routeThroughProxy(a, b)
				}
				jobs := numbered("job", 400)
				q.produce(a, 2, jobs[:200]...)
				q.produce(b, 2, jobs[200:]...)
				first, second := q.newWorker("first", true, 100*time.Millisecond), q.newWorker("second", true, 100*time.Millisecond)
				first.Window, second.Window = 2, 2
				q.join(first, a)
				q.join(second, b)
				time.Sleep(time.Second)
				if isProxy {
					q.Net.StopProxy(a.Name, b.Name)
				} else {
					q.Net.AddFirewall(a.Name, b.Name, simulation.Reject)
					q.Net.AddFirewall(b.Name, a.Name, simulation.Reject)
					q.Net.Reset(a.Name, b.Name)
				}
				time.Sleep(15 * time.Second)
				q.Net.RemoveProxy(a.Name, b.Name)
				q.Heal()
				q.AwaitSettled()
				q.expectEachOnce(jobs, first, second)
			})
		})
	}
}

func TestCrashIsTakenOverOnlyOnADirectLink(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		prepare func(q *workQueue, a, b *simulation.Node)
		want    []string
	}{
		"direct": {func(*workQueue, *simulation.Node, *simulation.Node) {}, []string{"job"}},
		"direct, after a reset": {func(q *workQueue, a, b *simulation.Node) {
			q.Net.Reset(a.Name, b.Name)
			time.Sleep(10 * time.Second)
		}, []string{"job"}},
		"direct, after a power failure": {func(q *workQueue, a, _ *simulation.Node) {
			a.PowerOff()
			q.startAndWait(a)
		}, []string{"job"}},
		"proxy": {(*workQueue).routeThroughProxy, nil},
	} {
		t.Run(name, func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
				q.declare(groupRules{})
				test.prepare(q, a, b)
				q.produce(a, 2, "job")
				a.Kill()
				q.expectWork(b, test.want...)
			})
		})
	}
}
