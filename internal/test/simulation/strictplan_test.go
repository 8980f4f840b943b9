package simulation_test

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

var strictSeeds = flag.Uint64("strict-seeds", 16, "number of strict workloads to run")

// TestStrictWorkload runs one event at a time, which excuses no loss, repeat, disorder or wrong count.
func TestStrictWorkload(t *testing.T) {
	runWorkloads(t, "strict", *strictSeeds)
}

// The steps that only strict plans have.
const (
	eventReconnect   stepKind = "reconnect" // the clients of a node move to others
	eventRolling     stepKind = "rolling-restart"
	eventFailedStart stepKind = "failed-start"
	eventPowerCut    stepKind = record.PowerCut
)

// slowVoter is the third node. Its disk is slow for metadata, or it is a distant witness.
type slowVoter struct {
	commit    time.Duration
	isDistant bool
}

func (v *slowVoter) String() string {
	return fmt.Sprintf("n3 adds %v to a commit, by its distance: %t", v.commit, v.isDistant)
}

func (p *plan) findSlowCommit() time.Duration {
	if p.slowVoter == nil {
		return 0
	}
	return p.slowVoter.commit
}

// drawInstallation returns a strict plan without events. Even seeds have the pair. Odd ones have the pair with a witness, and three
// nodes, in turn. Half of the pairs add pairSettings to the files of "broker init".
func drawInstallation(rng *rand.Rand, seed uint64) plan {
	p := drawCluster(rng, seed, seed%4 != 3)
	p.isStrict, p.hasWitness = true, seed%4 == 1
	if rng.IntN(2) == 0 { // the checker has to know the netsplit settings, which the files of a pair have too
		maps.DeleteFunc(p.settings, func(key, _ string) bool { return pairSettings[key] != "" && !slices.Contains(netsplitSettings, key) })
	}
	p.changesAccounts = rng.IntN(3) == 0 // not always, because each change gives all nodes fresh rules
	rules := groupinfo.NewDeclaration(groupinfo.Key{Name: jobGroup, Filter: jobFilter})
	rules.Policy = pick(rng, "by_topic", "by_topic", "random")
	p.jobs = &jobPlan{rules: rules, burst: 1, hasBuiltIn: rng.IntN(3) == 0, neverFails: rng.IntN(3) == 0}
	return p
}

func newStrictPlan(seed uint64) plan {
	rng := rand.New(rand.NewPCG(seed, 70))
	p := drawInstallation(rng, seed)
	kinds := []stepKind{
		eventReconnect, eventRolling, faultRestart, faultRestart, faultKill, faultKill, faultPowerOff, eventFailedStart, actionReplaceDead,
		faultDiskFull, eventPowerCut, eventPowerCut, eventDrain, eventRebalance, actionLeave, eventListenerStop, eventReload,
	}
	if p.countMembers() == 3 {
		kinds = append(kinds, faultPause, faultIsolate, faultCutLink)
		if rng.IntN(3) == 0 {
			p.slowVoter = &slowVoter{between(rng, 100*time.Millisecond, 2*time.Second), p.hasWitness && rng.IntN(2) == 0}
		}
	}
	p.drawSequence(rng, 1+rng.IntN(3), time.Minute, kinds...)
	p.hasSmallDisks = seed%5 == 0
	p.hasLaggards = seed%3 == 0 && !p.hasSmallDisks // there, all clean sessions of a silent node may have to give way
	for i := range p.faults {
		p.faults[i].hitsWitness = rng.IntN(5) == 0
		p.faults[i].lasts += 20 * p.findSlowCommit() // otherwise the event would end before a slow takeover is due
	}
	return p
}

// runEvents replaces disturb. The time of a step counts from the moment at which the cluster is whole again.
func (w *workload) runEvents() {
	defer w.markEnded()
	if v := w.plan.slowVoter; v != nil && v.isDistant {
		w.c.Net.MoveAway(w.c.Nodes[2].Name, v.commit/2) // an entry waits for the round trip of its predecessor, and then for its own
	} else if v != nil {
		w.c.Nodes[2].SlowDownMetadata(v.commit)
	}
	for _, s := range w.plan.faults {
		time.Sleep(s.at)
		w.repeat("waiting until the cluster is whole", w.checkWhole)
		if w.hasFailed() {
			return
		}
		w.runEvent(s, rand.New(rand.NewPCG(s.seed, 0)))
		w.awaitRecovery(s)
	}
	time.Sleep(3 * time.Second)
}

// awaitRecovery returns when the cluster is whole. If that takes long with small disks, it makes room for a new copy, as doctor advises.
func (w *workload) awaitRecovery(s step) {
	setFreeSpace := func(bytes uint64) {
		for _, n := range w.nodes() {
			n.SetDiskUsage(bytes, 2*bytes)
		}
	}
	makesRoomAt, hasMadeRoom := time.Now().Add(20*time.Second), false
	w.repeat("recovering from "+s.name(), func() error {
		if w.plan.hasSmallDisks && time.Now().After(makesRoomAt) {
			setFreeSpace(2 * smallFreeSpace)
			hasMadeRoom = true
		}
		return w.checkWhole()
	})
	if hasMadeRoom {
		setFreeSpace(smallFreeSpace)
	}
}

// checkWhole returns an error unless all nodes serve with current copies, all clients are connected, and no session is moving.
func (w *workload) checkWhole() error {
	for _, n := range w.nodes() {
		if !n.Running() {
			return fmt.Errorf("%s: %w", n.Name, simulation.ErrDown)
		}
	}
	for _, a := range w.listActors() {
		if a.Connected() == nil {
			return fmt.Errorf("%s is not connected", a.ID)
		}
	}
	if moving := w.listMovingSessions(); len(moving) > 0 {
		return fmt.Errorf("%s is still moving", moving[0].ID.ClientID)
	}
	return w.checkSafeToStop()
}

func (w *workload) runEvent(s step, rng *rand.Rand) {
	if s.node == theLeader { // the clients below and the fault must agree on the node
		s.node = slices.Index(w.c.Nodes, w.target(step{node: theLeader}, rng))
	}
	n := w.target(s, rng)
	switch s.kind {
	case eventReconnect:
		defer w.timeline.begin(s.kind, "", w.c.Nodes[s.node])()
		w.dropClients(w.c.Nodes[s.node], time.Second, rng)
		time.Sleep(time.Second)
	case eventRolling:
		w.restartAll(s)
	case eventDrain, eventRebalance, actionLeave, eventListenerStop, eventReload:
		w.runPlannedAction(s, w.c.Nodes[s.node], rng)
	case eventFailedStart:
		w.takeDown(s, func(n *simulation.Node) {
			n.Stop()
			w.repeatFailedStart(n, 1+rng.IntN(3), rng)
		}, []*simulation.Node{n})
	case eventPowerCut:
		w.cutAllPower(rng)
	case actionReplaceDead:
		w.runAction(s, rng)
	case faultPowerOff, faultPause, faultIsolate, faultCutLink:
		w.dropClients(n, clientPatience, rng)
		w.injectFault(s, rng)
	default:
		w.injectFault(s, rng)
	}
}

// restartAll is the rolling restart of the manual, in which the leader comes last.
func (w *workload) restartAll(s step) {
	s.kind, s.lasts = faultRestart, s.lasts/4
	leader := w.c.Leader()
	for _, n := range append(w.others(leader), leader) {
		if n != nil {
			w.restartInTurn(s, n)
			w.repeat("recovering from the restart of "+n.Name, w.checkWhole)
		}
	}
}

// cutAllPower lets the nodes die together or seconds apart, and start in another order.
func (w *workload) cutAllPower(rng *rand.Rand) {
	nodes := w.nodes()
	w.reserve(nodes...)
	ends := make([]func(), len(nodes))
	drawGap := func() time.Duration {
		return pick(rng, 0, between(rng, 0, 5*time.Second), between(rng, 5*time.Second, 20*time.Second))
	}
	for _, i := range rng.Perm(len(nodes)) {
		ends[i] = w.timeline.begin(eventPowerCut, "", nodes[i])
		w.dropClients(nodes[i], clientPatience, rng)
		nodes[i].PowerOff()
		time.Sleep(drawGap())
	}
	var starts sync.WaitGroup // a start may wait for the next one
	for _, i := range rng.Perm(len(nodes)) {
		time.Sleep(drawGap())
		starts.Go(func() {
			w.restart(nodes[i])
			ends[i]()
			w.release(nodes[i])
		})
	}
	starts.Wait()
}
