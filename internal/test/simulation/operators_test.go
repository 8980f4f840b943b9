package simulation_test

import (
	"errors"
	"flag"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/kit/installation"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

var operatorsSeeds = flag.Uint64("operators-seeds", defaultRestartSeeds, "number of workloads with two operators to run")

// TestOperatorsWorkload runs the clients and checks while the commands of two operators overlap. That is no fault, and excuses nothing.
func TestOperatorsWorkload(t *testing.T) { runWorkloads(t, "operators", *operatorsSeeds) }

// newOperatorsPlan draws two rounds, in each of which both operators begin a command at about the same time. Even seeds use the pair.
func newOperatorsPlan(seed uint64) plan {
	rng := rand.New(rand.NewPCG(seed, 76))
	p := drawCluster(rng, seed, seed%2 == 0)
	p.hasTwoOperators = true
	p.actions = drawSteps(rng, 4, p.nodes, []stepKind{actionLeave, actionLeave, actionLeave, actionJoin, faultRestart, eventDrain, eventRebalance})
	for i := range p.actions {
		s := &p.actions[i]
		s.at, s.lasts = time.Duration(2+i/2*10)*time.Second, s.lasts%(6*time.Second)
		s.at += pick(rng, 0, between(rng, 0, 50*time.Millisecond), between(rng, 0, 2*time.Second))
	}
	return p
}

// runOperators replaces disturb. The first node never leaves, so that the others have a cluster to join again.
func (w *workload) runOperators() {
	defer w.markEnded()
	var operators sync.WaitGroup
	var spares sync.Mutex // guards next
	begin, next := time.Now(), w.plan.nodes
	for operator := range 2 {
		operators.Go(func() {
			for i := operator; i < len(w.plan.actions) && !w.hasFailed(); i += 2 {
				s := w.plan.actions[i]
				time.Sleep(time.Until(begin.Add(s.at)))
				n := w.c.Nodes[max(s.node, 0)]
				if s.kind == actionJoin {
					spares.Lock()
					n, next = w.c.Nodes[next], next+1
					spares.Unlock()
				}
				w.stir()
				w.runCommand(s, n, rand.New(rand.NewPCG(s.seed, 0)))
			}
		})
	}
	operators.Wait()
	w.release(w.c.Nodes[w.plan.nodes:next]...)
	w.size.Store(int32(next))
	time.Sleep(3 * time.Second)
}

// runCommand returns when n serves clients again. A command may fail because of the other one, and the operator then goes on or repeats it.
func (w *workload) runCommand(s step, n *simulation.Node, rng *rand.Rand) {
	run := func(line string) error { return n.Run(installation.Command{Args: strings.Fields(line)}) }
	stays := w.c.Nodes[0]
	switch s.kind {
	case actionJoin:
		defer w.timeline.begin(s.kind, "", n)()
		w.rejoin(n, []*simulation.Node{stays})
	case actionLeave:
		if n == stays {
			n = pick(rng, w.others(stays)...)
		}
		w.leaveAndReturn(n, stays, s.lasts)
	case faultRestart:
		w.reserve(n)
		defer w.release(n)
		w.repeat("reserving the stop of "+n.Name, func() error { return run("node safe-to-stop --reserve") })
		defer w.timeline.begin(s.kind, "", n)()
		n.Stop()
		time.Sleep(s.lasts)
		w.restart(n)
	case eventRebalance:
		defer w.timeline.begin(s.kind, "", w.dataNodes()...)()
		_ = run("cluster rebalance")
	default:
		defer w.timeline.begin(s.kind, "", n)()
		_ = run("node drain")
		time.Sleep(s.lasts)
		w.repeat("uncordoning "+n.Name, func() error { return run("node uncordon") })
	}
}

func (w *workload) leaveAndReturn(n, stays *simulation.Node, after time.Duration) {
	w.reserve(n)
	defer w.release(n)
	defer w.timeline.begin(actionLeave, "", n)()
	w.repeat("removing "+n.Name, func() error {
		if hasQuorum(stays) && len(listedAs(n, stays)) == 0 {
			return nil
		}
		return errors.Join(n.Leave(n.FullName()), errors.New("the node that stays has not confirmed the leave"))
	})
	n.ShutOutClients(true)
	time.Sleep(2*time.Second + after)
	w.rejoin(n, []*simulation.Node{stays})
}
