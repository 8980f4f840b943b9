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
	// Excused counts the violations that each allowance has covered.
	Excused map[Allowance]int
}

// rule grants an excuse to the violations for which the history has evidence.
type rule[V any] struct {
	excuse  Allowance
	applies func(*checker, V) bool
}

// rules has the rules for each kind of violation. The first rule that applies is counted.
type rules struct {
	lost       []rule[delivery]
	twice      []rule[duplicate]
	order      []rule[swap]
	late       []rule[delay]
	unreleased []rule[arrival]
	reset      []rule[reset]
	retained   []rule[staleValue]
	counts     []rule[imbalance]
	will       []rule[willFault]
}

func findExcuse[V any](k *checker, violation V, allowed []rule[V]) Allowance {
	for _, r := range allowed {
		if r.applies(k, violation) {
			return r.excuse
		}
	}
	return noAllowance
}

// checker has one run and indexes into it.
type checker struct {
	*record.Run
	allowed    rules
	troubles   []trouble
	placements map[string][]placement   // by client
	arrivals   map[string][]arrival     // by payload, in the order of time
	entries    map[string][]entry       // likewise
	loans      map[string][]record.Loan // likewise
	result     Result
}

func newChecker(r *record.Run) *checker {
	k := &checker{
		Run: r, allowed: listAllowances(), placements: indexPlacements(r), arrivals: indexArrivals(r), entries: indexEntries(r),
		loans: indexLoans(r), result: Result{Findings: slices.Clone(r.Findings), Excused: map[Allowance]int{}},
	}
	k.troubles = k.listTroubles()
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
			k.checkProgress(d)
		}
		for _, flow := range k.listFlows(deliveries) {
			k.checkOrder(flow)
		}
		if to.isGroup() {
			k.checkCounts(deliveries)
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
	return k.result
}

// judge counts the excuse of a violation, or reports the violation if it has none.
func (k *checker) judge(excuse Allowance, f record.Finding) {
	if excuse != noAllowance {
		k.result.Excused[excuse]++
		return
	}
	k.result.Findings = append(k.result.Findings, f)
}
