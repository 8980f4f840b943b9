package simulation_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/test/kit/installation"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// usualLoss is the percentage of segments that a random workload loses between its faults.
const usualLoss = 1

// workload is one run of a plan: clients that publish, subscribe, move and drop, under faults.
type workload struct {
	c        *simulation.Cluster
	plan     plan
	began    time.Time
	timeline timeline
	size     atomic.Int32 // number of nodes in use; the others are spare
	reserved map[*simulation.Node]chan struct{}
	endedAt  atomic.Int64 // the record.Time since which all faults and actions are over, or 0
	// isRecovering: a forced recovery has reserved all nodes, so supervise restarts none.
	isRecovering atomic.Bool
	wg           sync.WaitGroup
	pubs         []*publisher
	subs         []*subscriber
	devices      []*device
	builtIns     []*builtInMember
	builtInJobs  atomic.Int64                     // received by all of them
	declared     map[string]groupinfo.Declaration // by name
	readiness    simulation.ReadinessLog
	addedUsers   []string // while the load ran

	mu       sync.Mutex       // guards findings
	findings []record.Finding // failures of the cluster that end the run early
}

func newWorkload(c *simulation.Cluster, p plan) *workload {
	w := &workload{c: c, plan: p, began: time.Now(), reserved: map[*simulation.Node]chan struct{}{}, declared: map[string]groupinfo.Declaration{}}
	w.timeline.history = c.History
	w.size.Store(int32(p.countMembers()))
	for _, n := range c.Nodes {
		w.reserved[n] = make(chan struct{}, 1)
	}
	w.reserve(c.Nodes[p.countMembers():]...)
	return w
}

// source returns random numbers for a part of the workload, independent of those for all other parts.
func (w *workload) source(part int) *rand.Rand {
	return rand.New(rand.NewPCG(w.plan.seed, uint64(100+part)))
}

// nodes returns the nodes in use.
func (w *workload) nodes() []*simulation.Node { return w.c.Nodes[:w.size.Load()] }

func (w *workload) anyNode(rng *rand.Rand) *simulation.Node { return pick(rng, w.dataNodes()...) }

func (w *workload) markEnded() { w.endedAt.Store(int64(w.c.History.Now())) }

func (w *workload) hasEnded() bool { return w.endedAt.Load() != 0 }

func (w *workload) over() bool { return w.hasEnded() || w.hasFailed() }

// fail records a failure after which the clients cannot be checked.
func (w *workload) fail(kind record.Kind, format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.findings = append(w.findings, record.Finding{Kind: kind, Text: fmt.Sprintf(format, args...)})
}

func (w *workload) hasFailed() bool { return len(w.listFindings()) > 0 }

func (w *workload) listFindings() []record.Finding {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.findings)
}

// recoveryTime is longer than any fault plus the longest retry of a broker.
const recoveryTime = 150 * time.Second

// repeat calls try until it succeeds. The run fails if that takes longer than recoveryTime.
func (w *workload) repeat(what string, try func() error) {
	for end, last := time.Now().Add(recoveryTime), ""; !w.hasFailed(); time.Sleep(500 * time.Millisecond) {
		err := try()
		switch {
		case err == nil:
			return
		case time.Now().After(end):
			w.fail(record.KindStuck, "%s: %v", what, err)
		case err.Error() != last:
			last = err.Error()
			w.c.History.Add("test", "%s: %v", what, err)
		}
	}
}

// pause sleeps up to most.
func pause(rng *rand.Rand, most time.Duration) {
	time.Sleep(time.Duration(rng.Int64N(int64(most))) + time.Millisecond)
}

// pace stretches the pauses of clients during long outages, which need time rather than traffic.
func (w *workload) pace(d time.Duration) time.Duration {
	return d * (1 + time.Since(w.began)/(busyTime+5*time.Second))
}

// stir makes a publisher send a few messages at once. Races need messages that are in transit while a
// session moves or a fault begins, and traffic at only those moments is much cheaper than constant load.
func (w *workload) stir() {
	if len(w.pubs) == 0 {
		return
	}
	select {
	case w.pubs[w.c.Number(len(w.pubs))].stirred <- struct{}{}:
	default:
	}
}

// addClients creates the publishers and subscribers of the seed.
func (w *workload) addClients() {
	rng := w.source(0)
	for i, at := range rng.Perm(w.plan.nodes)[:min(w.plan.nodes, 3)] {
		w.addPublisher(fmt.Sprint("p", i), w.c.Nodes[at], false)
	}
	w.addPublisher("roamer", w.anyNode(rng), true)
	// Some nodes have no subscriber that stays, so that a missing route to them shows.
	for i, at := range rng.Perm(w.plan.nodes)[:min(w.plan.nodes, pick(rng, 1, 2, 2, 3, 3))] {
		s := w.addSubscriber(fmt.Sprint("stayer", i), "t/#", true)
		s.stays, s.node, s.others = true, w.c.Nodes[at], []string{willFilter}
		s.steady = rng.IntN(3) == 0
	}
	mover := w.addSubscriber("mover0", "t/#", true)
	if rng.IntN(16) == 0 { // the metadata treats a session with more than a thousand filters differently
		for i := range 1100 {
			mover.others = append(mover.others, fmt.Sprint("never/", i))
		}
	}
	w.addSubscriber("mover1", pick(rng, "t/#", "t/+", "t/0"), true)
	w.addSubscriber("sleeper", pick(rng, "t/#", "t/0"), true).sleeps = true
	if rng.IntN(3) == 0 && !w.plan.isExact {
		w.addSubscriber("clean", "t/#", false).stays = true
	}
	if w.plan.isPair || rng.IntN(3) > 0 {
		w.addGroup(rng)
	}
	if w.plan.jobs != nil {
		w.addWorkQueue()
	}
}

// addGroup creates a shared group of durable workers, of clean ones, or of both. The first two stay on different nodes.
func (w *workload) addGroup(rng *rand.Rand) {
	durable, qos := pick(rng, 0, 1, 3, 3), pick[byte](rng, 1, 2, 2)
	if w.plan.isPair {
		qos = 2
	}
	for i := range 3 {
		s := w.addSubscriber(fmt.Sprint("worker", i), "$share/g/t/+", i < durable || w.plan.isExact)
		s.group, s.qos, s.steady = "g", qos, rng.IntN(2) == 0
		s.Work, s.Window = pick(rng, 0, 20*time.Millisecond, 200*time.Millisecond), pick[uint16](rng, 1, 20, 1000)
		if n := w.plan.count(faultRestart); n > 0 && n == len(w.plan.faults) && !s.Durable {
			s.steady = true // a clean worker that drops its connection loses messages, which would be a second kind of fault
		}
		if i < 2 {
			s.stays, s.node = true, w.c.Nodes[i]
		}
	}
	// A wipe of all nodes would delete the declaration.
	if rng.IntN(2) == 0 && w.plan.count(actionWipeOne, actionWipeAll) == 0 {
		w.declareGroup(groupinfo.NewDeclaration(groupinfo.Key{Name: "g", Filter: "t/+"}))
	}
}

// runAndCheck runs the workload while it watches the cost, and returns its history.
func (w *workload) runAndCheck() *record.Run {
	var watching sync.WaitGroup
	ctx, stopWatching := context.WithCancel(context.Background())
	watching.Go(func() { w.watchEffort(ctx) })
	if w.plan.isStrict {
		watching.Go(func() { w.readiness.Watch(ctx, w.c) })
		w.runCommands(installation.ListCommands("t/#", "j/#", "r/#")...)
	}
	awaitWholeSecond()
	checksResidue := w.plan.checksResidue()
	var start simulation.Footprint
	if checksResidue {
		w.repeat("measuring the empty nodes", func() (err error) {
			start, err = w.c.MeasureFootprint()
			return err
		})
	}
	w.run()
	r := w.finish()
	isSound := checksResidue && len(r.Findings) == 0
	if isSound {
		w.checkResidue(start)
	}
	w.stopBuiltIns()
	stopWatching()
	watching.Wait()
	if isSound {
		r.Findings = w.findings
	}
	r.Events = w.c.History.Record()
	return r
}

// run subscribes, lets clients and faults run, and then lets every client reconnect.
func (w *workload) run() {
	w.c.Net.SetDelay(w.plan.delay)
	w.c.Net.SetRoundTrip(w.plan.findHardware().roundTrip)
	addClients, disturb := w.addClients, w.disturb
	if w.plan.isStrict {
		addClients, disturb = w.addStrictClients, w.runEvents
	}
	if w.plan.hasTwoOperators {
		disturb = w.runOperators
	}
	if w.plan.hasProxies {
		w.startProxies()
	}
	addClients()
	w.connectAll()
	awaitWholeSecond()
	w.began = time.Now()
	for _, s := range w.subs {
		w.wg.Go(s.run)
	}
	for _, p := range w.pubs {
		w.wg.Go(p.run)
	}
	if !w.plan.basic && !w.plan.isStrict {
		w.startDevices()
	}
	if w.plan.changesAccounts {
		w.wg.Go(w.changeAccounts)
	}
	w.wg.Go(w.supervise)
	disturb()
	w.wg.Wait()
	w.repeat("the cluster settles", w.c.CheckSettled)
	w.connectAll()
}

// awaitWholeSecond follows a preparation whose length differs between repeats, so that it does not shift the clients and the faults
// against the delays and the periodic tasks.
func awaitWholeSecond() { time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second))) }

// connectAll connects the subscribers, and completes the exchanges of the publishers.
func (w *workload) connectAll() {
	var wg sync.WaitGroup
	for _, s := range w.subs {
		wg.Go(func() { w.repeat(s.ID+" connects", s.ensureConnected) })
	}
	for _, p := range w.pubs {
		wg.Go(func() { w.repeat(p.ID+" completes its messages", p.complete) })
	}
	wg.Wait()
}
