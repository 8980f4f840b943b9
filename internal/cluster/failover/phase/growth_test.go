package phase_test

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
	"github.com/mqadmin/mqadmin/internal/test/search"
)

// growth is a model whose layout changes: a pair gains a third node, and then stops serving alone.
type growth struct{ subject subject }

type grownWorld struct {
	world
	layout layout
}

func (g growth) modelOf(w grownWorld) *model   { return &model{layout: w.layout, subject: g.subject} }
func (g growth) FindFault(w grownWorld) string { return g.modelOf(w).FindFault(w.world) }
func (g growth) IsSettled(w grownWorld) bool   { return g.modelOf(w).IsSettled(w.world) }

func (g growth) Next(w grownWorld, visit func(search.Step, grownWorld)) {
	g.modelOf(w).Next(w.world, func(s search.Step, next world) { visit(s, grownWorld{next, w.layout}) })
	if !w.areLinked() || w.nodes[a].contact != phase.Current || w.nodes[b].contact != phase.Current {
		return // both changes are in the metadata
	}
	step := search.Step{IsChance: true}
	// The promises of a trio do not cover a netsplit from which a node has not caught up when the settings change.
	isAfterNetsplit := w.isSplit || w.session == committed || w.nodes[a].state.HasServedAlone() || w.nodes[b].state.HasServedAlone()
	switch isCopyCurrent := w.takeover == noTakeover && w.isRecent && w.inCopy == w.inStore; {
	case w.layout == pair:
		step.Name, step.Of = "joins", c
		w.layout, w.nodes[c] = trioServingAlone, node{}
	case w.layout == trioServingAlone && isCopyCurrent && !isAfterNetsplit:
		step.Name, w.layout = "records that it may not go alone", trio
	default:
		return
	}
	g.modelOf(w).react(&w.world)
	visit(step, w)
}

func TestAllHistoriesOfAGrowingPair(t *testing.T) {
	if testing.Short() {
		t.Skip("slow, and has no goroutines for the race detector; not with -short")
	}
	for _, s := range []subject{theSession, theJob} {
		t.Run(s.String(), func(t *testing.T) {
			first := &model{layout: pair, subject: s}
			r := search.Run(growth{s}, grownWorld{first.begin(uint8(*maxFaults)), pair})
			t.Logf("%d states", r.States)
			if r.Fault != "" {
				t.Errorf("%s:%s", r.Fault, formatTrace(r.Trace))
			}
		})
	}
}

func TestWorkersStayWithAMemberThatMayStillServeThem(t *testing.T) {
	for _, each := range []struct {
		mayGoAlone, hasEnded bool
		want                 phase.Move
	}{
		{true, false, phase.MoveOfflineWorkers},
		{true, true, phase.MoveWorkers},
		{false, false, phase.MoveWorkers},
		{false, true, phase.MoveWorkers},
	} {
		o := phase.Outage{Role: phase.Leader, IsDeclared: true, MayGoAlone: each.mayGoAlone, HasEnded: each.hasEnded}
		if got := o.ChooseMove(); got != each.want {
			t.Errorf("%+v: move %d, want %d", o, got, each.want)
		}
	}
}
