package simulation_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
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

var middleboxSeeds = flag.Uint64("middlebox-seeds", defaultRestartSeeds, "number of workloads with proxies and resetting firewalls to run")

// TestMiddleboxWorkload runs the clients and checks while links are reset, refused or proxied.
func TestMiddleboxWorkload(t *testing.T) { runWorkloads(t, "middlebox", *middleboxSeeds) }

// newMiddleboxPlan draws a plan with one fault at a time. Three of four seeds use the pair, and half of all have proxies.
func newMiddleboxPlan(seed uint64) plan {
	rng := rand.New(rand.NewPCG(seed, 77))
	p := drawCluster(rng, seed, seed%4 != 3)
	p.hasProxies = rng.IntN(2) == 0
	kinds := []stepKind{faultReset, faultReset, faultIsolate, faultKill}
	if p.hasProxies {
		kinds = append(kinds, faultProxyStop, faultProxyStop, faultProxyStop)
	}
	p.drawSequence(rng, 2, 22*time.Second, kinds...)
	return p
}

// startProxies makes all nodes reconnect through proxies.
func (w *workload) startProxies() {
	for i, a := range w.nodes() {
		for _, b := range w.nodes()[:i] {
			w.c.Net.StartProxy(a.Name, b.Name)
			w.c.Net.Reset(a.Name, b.Name)
		}
	}
	time.Sleep(10 * time.Second)
	w.repeat("connecting through the proxies", w.checkSafeToStop)
}

// refuseLinks ends the connections between a node and some hosts, and refuses new ones for the time of a step.
func (w *workload) refuseLinks(s step, n *simulation.Node, hosts []string) {
	defer w.timeline.beginCut(s.kind, fmt.Sprint(hosts), []*simulation.Node{n}, hosts)()
	for _, host := range hosts {
		if s.kind == faultProxyStop {
			w.c.Net.StopProxy(n.Name, host)
			defer w.c.Net.StartProxy(n.Name, host)
			continue
		}
		defer w.c.Net.AddFirewall(n.Name, host, simulation.Reject)()
		defer w.c.Net.AddFirewall(host, n.Name, simulation.Reject)()
		w.c.Net.Reset(n.Name, host)
	}
	time.Sleep(s.lasts)
	w.stir()
}
