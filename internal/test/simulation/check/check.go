// Package check compares the history of a simulated run with the broker's promises. It is a pure function of a
// record.Run, and imports nothing from the broker.
package check

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// Result is the verdict on one run.
type Result struct {
	Findings []record.Finding
	// Excuses has the names of the rules that apply, for each other violation that is not a finding.
	Excuses [][]string
}

// checker has one run and indexes into it.
type checker struct {
	*record.Run
	rules      rules
	troubles   []trouble
	overlaps   []record.Interval            // of faults; see overlap.go
	placements map[string][]placement       // by client
	arrivals   map[string][]arrival         // by payload, in the order of time
	steps      map[string][]step            // likewise
	dispatches map[string][]record.Dispatch // likewise
	result     Result
}

func newChecker(r *record.Run) *checker {
	k := &checker{
		Run: r, rules: newRules(), placements: indexPlacements(r), arrivals: indexArrivals(r), steps: indexSteps(r),
		dispatches: indexDispatches(r), result: Result{Findings: slices.Clone(r.Findings)},
	}
	if r.IsExact {
		k.rules.lost, k.rules.twice = nil, nil
	}
	k.troubles, k.overlaps = k.listTroubles(), listOverlaps(r)
	return k
}

// Run checks a history at whose end all clients are connected, so that no message has a reason to wait.
func Run(r *record.Run) Result {
	k := newChecker(r)
	for _, to := range k.listAudiences() {
		deliveries := k.listDeliveries(to)
		for _, d := range deliveries {
			k.checkLoss(d)
			k.checkDuplicates(d)
			k.checkProgress(d, deliveries)
			k.checkDelay(d)
		}
		for _, flow := range k.listFlows(deliveries) {
			k.checkOrder(flow)
		}
		k.checkLastValues(deliveries)
		if to.isGroup() {
			k.checkCounts(k.findGroup(to), deliveries)
		}
	}
	for _, s := range r.Subscribers {
		k.checkReleases(s)
		k.checkResets(&s.Client)
	}
	for _, p := range r.Publishers {
		k.checkRetained(p)
		k.checkExpiries(p)
		k.checkResets(&p.Client)
	}
	for _, d := range r.Devices {
		k.checkWill(d)
	}
	k.checkEvictions()
	k.checkService()
	k.checkTreatment()
	return k.result
}

// judge records the excuses of a violation, or reports the violation if it has none.
func (k *checker) judge(excuses []string, f record.Finding) {
	if len(excuses) > 0 {
		k.result.Excuses = append(k.result.Excuses, excuses)
		return
	}
	k.result.Findings = append(k.result.Findings, f)
}
