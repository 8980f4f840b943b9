package simulation_test

import (
	"fmt"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// checkSafeToStop returns an error unless all nodes run, agree, and have current second copies.
func (w *workload) checkSafeToStop() error {
	for _, n := range w.dataNodes() {
		if findCurrentHolder(n) == 0 {
			return fmt.Errorf("%s has no current second copy", n.Name)
		}
	}
	return w.c.CheckSettled()
}

// restartInTurn restarts a node as a careful operator does. Whatever the broker does, this stop excuses nothing.
func (w *workload) restartInTurn(s step, n *simulation.Node) {
	w.repeat("waiting until it is safe to stop "+n.Name, w.checkSafeToStop)
	w.stir()
	time.Sleep(time.Duration(w.c.Number(int(6 * w.plan.delay))))
	w.takeDown(s, (*simulation.Node).Stop, []*simulation.Node{n})
}

// stopAtOnce stops a node without waiting until that is safe. The stop counts as a crash if the node cannot hand its
// work over: it has no time or no current copy, or another fault interferes.
func (w *workload) stopAtOnce(kind stepKind, n *simulation.Node) {
	began, err := w.c.History.Now(), w.checkSafeToStop()
	n.Stop()
	if err != nil || w.plan.isSet("shutdown_timeout", "0") || w.hasOverlap(began) {
		w.timeline.amend(kind, n, func(f *record.Fault) { f.Effects, f.Detail = []record.Effect{record.Down}, "(not safe)" })
	}
}

// hasOverlap reports whether a step other than the caller's has been in progress since a time.
func (w *workload) hasOverlap(since record.Time) bool {
	isHarmless := func(f record.Fault) bool { return f.Has(record.ClockStep) }
	// A torn connection breaks only at its next write.
	return len(slices.DeleteFunc(w.timeline.listSince(since-time.Second), isHarmless)) > 1
}
