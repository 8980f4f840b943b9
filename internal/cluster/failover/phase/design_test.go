package phase_test

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
)

// apply passes any event to a state.
func apply(s phase.State, e phase.Event) (phase.State, phase.Actions) {
	if e.Answers() == phase.NoQuestion {
		return s.Step(e)
	}
	return s.Answer(s.Round, e)
}

// transitions has the phases to which each event can lead from each phase.
type transitions map[phase.Event]map[phase.Phase][]phase.Phase

func findTransitions() transitions {
	found := transitions{}
	open := []phase.State{phase.New(false), phase.New(true)}
	seen := map[phase.State]bool{}
	for ; len(open) > 0; open = open[1:] {
		from := open[0]
		for e := phase.MajorityLost; e <= phase.Overdue; e++ {
			if e == phase.PartnerServedAlone && from.Phase != phase.Ahead { // Judge returns it in no other phase
				continue
			}
			to, _ := apply(from, e)
			to.Round = 0
			if !seen[to] {
				seen[to] = true
				open = append(open, to)
			}
			if found[e] == nil {
				found[e] = map[phase.Phase][]phase.Phase{}
			}
			if to.Phase != from.Phase && !slices.Contains(found[e][from.Phase], to.Phase) {
				found[e][from.Phase] = append(found[e][from.Phase], to.Phase)
			}
		}
	}
	return found
}

func joinPhases(phases []phase.Phase) string {
	slices.Sort(phases)
	var names []string
	for _, p := range slices.Compact(phases) {
		names = append(names, p.String())
	}
	switch len(names) {
	case 0:
		return "none"
	case int(phase.Aside):
		return "all others"
	}
	return strings.Join(names, ", ")
}

// formatTable returns one row for each event.
func (t transitions) formatTable() string {
	table := "| event | ends the phases | leads to |\n|---|---|---|\n"
	for _, e := range slices.Sorted(maps.Keys(t)) {
		from, to := slices.Collect(maps.Keys(t[e])), slices.Concat(slices.Collect(maps.Values(t[e]))...)
		table += fmt.Sprintf("| %s | %s | %s |\n", e, joinPhases(from), joinPhases(to))
	}
	return table
}

func TestDesignHasTheTransitions(t *testing.T) {
	design, err := os.ReadFile("../../DESIGN.md")
	if err != nil {
		t.Fatal(err)
	}
	if table := findTransitions().formatTable(); !strings.Contains(string(design), "\n"+table+"\n") {
		t.Errorf("cluster/DESIGN.md must have this table:\n%s", table)
	}
}
