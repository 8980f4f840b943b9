package simulation_test

import (
	"flag"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/test/simulation/check"
	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// This file repeats the seeds that have failed, and shrinks their plans.

var (
	repeats      = flag.Int("repeats", 20, "how often a failed seed is repeated before its plan is shrunk; 0 switches both off")
	shrinkRuns   = flag.Int("shrink-runs", 100, "number of runs that shrinking one plan may take; 0 for no shrinking")
	repeatBudget = flag.Duration("repeat-budget", 3*time.Minute, "real time that each workload test may spend on repeating and shrinking")
)

// failure is a seed with findings.
type failure struct {
	plan   *plan
	result check.Result
}

// chooseKind returns the kind of finding that the repeats look for. A lost or repeated message often causes findings of other kinds.
func (f failure) chooseKind() record.Kind {
	for _, kind := range []record.Kind{record.KindLost, record.KindTwice} {
		if hasFinding(f.result, kind) {
			return kind
		}
	}
	return f.result.Findings[0].Kind
}

func hasFinding(result check.Result, kind record.Kind) bool {
	return slices.ContainsFunc(result.Findings, func(f record.Finding) bool { return f.Kind == kind })
}

// repeater runs the plan of a failed seed again, with or without some of its parts.
type repeater struct {
	t        *testing.T
	plan     *plan
	kind     record.Kind
	deadline time.Time
	runsLeft int
	last     *record.Run // the latest run that had the finding
}

func (r *repeater) mayRun() bool { return r.runsLeft > 0 && time.Now().Before(r.deadline) }

// runWithout runs the plan once, and reports whether the finding recurs.
func (r *repeater) runWithout(parts []string) bool {
	r.runsLeft--
	run := runPlan(r.t, r.plan.without(parts))
	if !hasFinding(check.Run(run), r.kind) {
		return false
	}
	r.last = run
	return true
}

// repeatFailure logs how often the finding of a seed recurs, and the smallest plan that still has it. command returns the command that
// runs the seed without some parts.
func repeatFailure(t *testing.T, f failure, deadline time.Time, command func(without []string) string) {
	r := &repeater{t: t, plan: f.plan, kind: f.chooseKind(), deadline: deadline, runsLeft: *repeats}
	runs, failed := 0, 0
	for ; r.mayRun(); runs++ {
		if r.runWithout(nil) {
			failed++
		}
	}
	if runs == 0 {
		t.Logf("seed %d was not repeated, because -repeat-budget is used up", f.plan.seed)
		return
	}
	t.Logf("seed %d: the finding %q recurred in %d of %d repeats", f.plan.seed, r.kind, failed, runs)
	if failed == 0 || *shrinkRuns == 0 {
		return
	}
	r.runsLeft = *shrinkRuns
	tries := countTries(failed, runs)
	removed := shrink(f.plan.listParts(), func(parts []string) bool {
		for try := 0; try < tries && r.mayRun(); try++ {
			if r.runWithout(parts) {
				return true
			}
		}
		return false
	})
	if !r.mayRun() {
		t.Log("the plan may have further parts that do not matter; raise -shrink-runs or -repeat-budget to find them")
	}
	t.Logf("the shrunk plan of seed %d:\n%srun it with: %s", f.plan.seed, f.plan.without(removed).describe(), command(removed))
	saveHistory(t, r.last)
}

// countTries returns the number of runs that show a finding in nine of ten cases, if it has recurred in failed of runs repeats. The
// rate is taken a little lower, because a few repeats cannot show that it is 1.
func countTries(failed, runs int) int {
	const mostTries = 12
	rate := float64(failed) / float64(runs+1)
	return min(int(math.Ceil(math.Log(0.1)/math.Log(1-rate))), mostTries)
}

// shrink returns parts of a plan without which a finding still recurs. It tries to remove each group of parts at once, and then each half
// of a group that it could not remove, so that many parts that do not matter cost few runs.
func shrink(groups [][]string, recursWithout func(parts []string) bool) (removed []string) {
	for groups = slices.Clone(groups); len(groups) > 0; groups = groups[1:] {
		group := groups[0]
		switch {
		case len(group) == 0:
		case recursWithout(slices.Concat(removed, group)):
			removed = append(removed, group...)
		case len(group) > 1:
			groups = slices.Insert(groups, 1, group[:len(group)/2], group[len(group)/2:])
		}
	}
	return removed
}

func TestShrinkKeepsOnlyTheNeededParts(t *testing.T) {
	t.Parallel()
	p := newPlan(827064664)
	p.faults = append(p.faults, step{kind: faultKill, at: time.Second}, step{kind: faultKill, at: 2 * time.Second})
	p.settings["shutdown_timeout"] = "0"
	needsTwoParts := func(p *plan) bool {
		return slices.ContainsFunc(p.faults, func(s step) bool { return s.at == 2*time.Second }) && p.isSet("retry_interval", "10")
	}
	runs := 0
	removed := shrink(p.listParts(), func(parts []string) bool {
		runs++
		return needsTwoParts(p.without(parts))
	})
	small := p.without(strings.Split(strings.Join(removed, ","), ",")) // as the printed command passes them
	if diff := cmp.Diff([]string{"kill@2s", "retry_interval"}, slices.Concat(small.listParts()...)); diff != "" {
		t.Errorf("other parts are left (-want +got):\n%s", diff)
	}
	if !small.isSet("shutdown_timeout", usualShutdownTimeout) {
		t.Errorf("the shrunk plan cuts planned stops short:\n%s", small.describe())
	}
	if parts := len(slices.Concat(p.listParts()...)); runs > parts {
		t.Errorf("%d runs for %d parts", runs, parts)
	}
	if got := shrink(p.listParts(), func([]string) bool { return false }); len(got) > 0 {
		t.Errorf("removed %v, although the finding never recurred", got)
	}
}

func TestRareFindingsGetMoreTries(t *testing.T) {
	t.Parallel()
	got := fmt.Sprint(countTries(20, 20), countTries(10, 20), countTries(5, 20), countTries(1, 20))
	if want := "1 4 9 12"; got != want {
		t.Errorf("%s tries, want %s", got, want)
	}
}
