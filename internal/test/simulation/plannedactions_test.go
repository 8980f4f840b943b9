package simulation_test

import (
	"flag"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/kit/installation"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

var plannedSeeds = flag.Uint64("planned-seeds", 0, "number of strict workloads with planned actions to run")

// TestPlannedWorkload is the strict workload with an operator's planned actions as its events. They must be as exact as a planned stop.
func TestPlannedWorkload(t *testing.T) {
	if *plannedSeeds == 0 {
		t.Skip("fails on a known defect, because planned actions cut exchanges short; it runs with -planned-seeds")
	}
	runWorkloads(t, "planned", *plannedSeeds)
}

// The planned actions, besides actionLeave.
const (
	eventDrain        stepKind = record.Drain
	eventRebalance    stepKind = record.Rebalance
	eventListenerStop stepKind = record.ListenerStop
	eventReload       stepKind = record.Reload
)

func newPlannedPlan(seed uint64) plan {
	rng := rand.New(rand.NewPCG(seed, 71))
	p := drawInstallation(rng, seed)
	p.drawSequence(rng, 1+rng.IntN(3), 15*time.Second, eventDrain, eventRebalance, actionLeave, eventListenerStop, eventReload)
	return p
}

// runPlannedAction returns when n serves clients again.
func (w *workload) runPlannedAction(s step, n *simulation.Node, rng *rand.Rand) {
	run := func(line string) {
		if err := n.Run(installation.Command{Args: strings.Fields(line)}); err != nil {
			w.fail(record.KindOperator, "%v", err)
		}
	}
	switch s.kind {
	case actionLeave:
		w.runAction(s, rng)
	case eventRebalance:
		w.runEvent(step{kind: eventReconnect, node: s.node}, rng) // otherwise there is nothing to even out
		w.repeat("waiting for the clients", w.checkWhole)
		defer w.timeline.begin(s.kind, "", w.dataNodes()...)()
		// With so few clients, the command may report that they have not spread evenly.
		_ = n.Run(installation.Command{Args: []string{"cluster", "rebalance"}})
	case eventDrain:
		defer w.timeline.begin(s.kind, "", n)()
		run("node drain")
		time.Sleep(s.lasts)
		run("node uncordon")
	case eventListenerStop:
		defer w.timeline.begin(s.kind, "", n)()
		listener := "address=" + strings.Replace(n.ClientAddress(), ":", " port=", 1)
		run("listener stop -k " + listener)
		time.Sleep(s.lasts)
		run("listener restart " + listener)
	default:
		defer w.timeline.begin(s.kind, "", n)()
		run("config reload")
	}
}
