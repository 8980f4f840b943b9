package simulation_test

import (
	"math/rand/v2"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/kit/installation"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// The planned actions of strict plans, besides actionLeave. They must be as exact as a planned stop.
const (
	eventDrain        stepKind = record.Drain
	eventRebalance    stepKind = record.Rebalance
	eventListenerStop stepKind = record.ListenerStop
	eventReload       stepKind = record.Reload
)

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
