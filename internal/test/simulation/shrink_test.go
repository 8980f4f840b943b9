package simulation_test

import (
	"flag"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/test/simulation/check"
	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

var shrinkSchedules = flag.Uint64("shrink-schedules", 3, "number of schedules with which TestShrinkSeed tries each smaller plan")

// TestShrinkSeed prints the smallest plan that still has the finding of -seed.
func TestShrinkSeed(t *testing.T) {
	whole := findSelectedTrial(t)
	discardHistory := "-history=" + t.TempDir()
	result := whole.run(t, discardHistory).result
	if len(result.Findings) == 0 {
		t.Fatalf("there is nothing to shrink, because this passes: %s", whole.formatCommand())
	}
	kind, smallest := chooseKind(result), whole
	shrink(whole.drawPlan().listParts(), func(parts []string) bool {
		smaller := smallest
		smaller.without = slices.Concat(whole.without, parts)
		for range *shrinkSchedules { // another plan orders its goroutines differently, which can hide the finding
			if hasFinding(smaller.run(t, discardHistory).result, kind) {
				t.Logf("%q recurs without %s", kind, strings.Join(smaller.without[len(smallest.without):], ", "))
				smallest = smaller
				return true
			}
			smaller.schedule++
		}
		return false
	})
	t.Logf("the shrunk plan:\n%srun it with: %s", smallest.drawPlan().describe(), smallest.formatCommand())
}

// chooseKind returns the kind of finding that has to recur. A lost or repeated message often causes findings of other kinds.
func chooseKind(result check.Result) record.Kind {
	for _, kind := range []record.Kind{record.KindLost, record.KindTwice} {
		if hasFinding(result, kind) {
			return kind
		}
	}
	return result.Findings[0].Kind
}

func hasFinding(result check.Result, kind record.Kind) bool {
	return slices.ContainsFunc(result.Findings, func(f record.Finding) bool { return f.Kind == kind })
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
