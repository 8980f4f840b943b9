package simulation_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
	"github.com/mqadmin/mqadmin/internal/test/simulation/check"
)

const (
	// clientPatience is the longest time for which a client stays with a node that has fallen silent.
	clientPatience = 5 * time.Second
	// Each publisher of a strict plan sends a message at this interval.
	strictInterval = 250 * time.Millisecond
	// A counter has only a few values, so that some counters end during each event. Later values would hide a wrong one.
	counterValues, openCounters = 4, 3
	// orderTopic is that of the undeclared group. The checker expects that a message goes to one group at most.
	orderTopic = "jobs/orders"
)

// addStrictClients gives each data node the same kinds of clients. The first ones have durable sessions and declared groups.
func (w *workload) addStrictClients() {
	rng := w.source(0)
	// With the longer times, consumers fall further behind for as long as the events last.
	drawWork := func() time.Duration { return pick(rng, 0, strictInterval/2, strictInterval*3/2, 2*strictInterval) }
	addConsumer := func(id, filter string, n *simulation.Node, work time.Duration) *subscriber {
		s := w.addSubscriber(id+"-"+n.Name, filter, true)
		s.node, s.steady, s.Work, s.Window = n, true, work, pick[uint16](rng, 1, 20, 1000)
		return s
	}
	plain, work := w.addDefaultGroup(groupinfo.Key{Name: "g", Filter: "t/+"}), drawWork()
	for _, n := range w.dataNodes() {
		w.addPublisher("publisher-"+n.Name, n, true)
		addConsumer("worker", plain.Subscription(), n, work).group = plain.Name
	}
	addConsumer("reader", "t/#", w.anyNode(rng), drawWork()/2)
	if j := w.plan.jobs; j != nil {
		j.rules = w.addDefaultGroup(j.rules.Key, "policy="+j.rules.Policy)
		fails, work := j.newVerdict(), drawWork()
		for _, n := range w.dataNodes() {
			w.addPublisher("device-"+n.Name, n, true).feeds = true
			if j.hasBuiltIn {
				w.startBuiltIn("sink-"+n.Name, n, work, fails)
				continue
			}
			s := addConsumer("member", j.rules.Subscription(), n, work)
			s.group, s.Fails = jobGroup, func(r simulation.Received) bool { return fails(r.Payload) }
		}
		addConsumer("watcher", jobFilter, w.anyNode(rng), drawWork()/2)
	}
	w.addTransientClients()
	if w.plan.hasLaggards {
		w.addLaggards()
	}
	for _, a := range w.listActors() {
		a.Timeout = 10*time.Second + 10*w.plan.findSlowCommit()
	}
}

// addTransientClients adds subscribers with clean sessions, and an undeclared group that gets QoS 2 jobs.
func (w *workload) addTransientClients() {
	rng := w.source(5)
	areWorkersDurable := rng.IntN(2) == 0
	for _, n := range w.dataNodes() {
		screen := w.addSubscriber("screen-"+n.Name, "t/#", false)
		screen.node, screen.steady = n, true
		w.addPublisher("shop-"+n.Name, n, true).ownTopic = orderTopic
		helper := w.addSubscriber("helper-"+n.Name, "$share/undeclared/"+orderTopic, areWorkersDurable)
		helper.node, helper.steady = n, true
		helper.group, helper.Work = "undeclared", pick(rng, 0, strictInterval/4)
	}
}

func (w *workload) listActors() (all []*actor) {
	for _, p := range w.pubs {
		all = append(all, &p.actor)
	}
	for _, s := range w.subs {
		all = append(all, &s.actor)
	}
	return all
}

// dropClients ends the present connections to a node, each at a random moment within a time.
func (w *workload) dropClients(n *simulation.Node, within time.Duration, rng *rand.Rand) {
	for _, a := range w.listActors() {
		gone, delay := a.Gone(), between(rng, 0, within)
		if a.Connected() != n {
			continue
		}
		w.wg.Go(func() {
			select {
			case <-gone:
			case <-time.After(delay):
				a.Drop()
			}
		})
	}
}

// chooseNextNode acts as a load balancer that takes the running nodes in turn.
func (a *actor) chooseNextNode() *simulation.Node {
	nodes := a.w.dataNodes()
	next := slices.Index(nodes, a.node) + 1
	for _, n := range slices.Concat(nodes[next:], nodes[:next]) {
		if n.Running() && !slices.Contains(a.w.troubledNodes(), n) {
			return n
		}
	}
	return nodes[next%len(nodes)]
}

// runSteadily publishes until the last event is over, and leaves a node only if that closes the connection or does not answer.
func (p *publisher) runSteadily() {
	_, _ = p.dial(p.Connect) // the loop tries again
	for ; !p.w.over(); pause(p.rng, p.w.pace(2*strictInterval)) {
		switch {
		case p.Connected() == nil || p.isStuck():
			p.move()
			_, _ = p.dial(p.Connect)
		case p.ownTopic == "" && !p.feeds:
			p.send()
		case p.Open() >= 6: // it waits for acknowledgements
		case p.feeds:
			p.sendCounter()
		default:
			p.sendJob(p.ownTopic)
		}
	}
}

func (p *publisher) sendCounter() {
	topic := fmt.Sprintf("j/%s.%d", p.ID, len(p.sent)/counterValues+p.rng.IntN(openCounters))
	if !slices.Contains(p.counterTopics, topic) {
		p.counterTopics = append(p.counterTopics, topic)
	}
	p.sendJob(topic)
}

func (p *publisher) sendJob(topic string) {
	p.sent = append(p.sent, p.Publish(topic, fmt.Sprintf("%s:%s:q2:%04d", p.ID, topic, len(p.sent)), 2, false))
}

// awaitBacklogs returns when the consumers have stopped completing messages.
func (w *workload) awaitBacklogs() {
	countDone := func() (done int) {
		for _, s := range w.subs {
			done += len(s.Done())
		}
		return done + int(w.builtInJobs.Load())
	}
	const limit = 10 * time.Minute // for a broker that repeats messages for ever
	for before, began := -1, time.Now(); countDone() > before && time.Since(began) < limit; time.Sleep(check.Patience / 2) {
		before = countDone()
		w.connectAll()
	}
}
