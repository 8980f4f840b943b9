package check

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

const (
	// maxAllowedShare is the percentage of the invented faults of one kind that the rules must stay below.
	maxAllowedShare = 5
	// minRuns is the number of runs from which that percentage is meaningful.
	minRuns = 40
)

// Tally sums the results of runs, and measures the sensitivity of the checker on those that passed. Its zero value is empty.
type Tally struct {
	runs, failed, overlapping, messages, wills int
	inOverlaps                                 int              // messages that were published while faults overlapped
	usage                                      map[string]usage // by the name of the rule
	// invented has all runs, and planned those with only planned stops.
	invented, planned samples
}

// usage counts the violations that a rule has excused, those among them to which no other rule applied, and the runs with the latter.
type usage struct{ used, sole, runs int }

// sample counts the verdicts on invented faults of one kind.
type sample struct {
	total, noticed, passed int
	causes                 map[string]int // by the name of the rule
}

type samples map[invention]*sample

func (all samples) add(kind invention, verdict Result) {
	if all[kind] == nil {
		all[kind] = &sample{causes: map[string]int{}}
	}
	s := all[kind]
	s.total++
	s.noticed += len(verdict.Findings)
	s.passed += len(verdict.Excuses)
	for _, name := range slices.Concat(verdict.Excuses...) {
		s.causes[name]++
	}
}

func (s *sample) percent(n int) float64 { return 100 * float64(n) / float64(s.total) }

// Add counts a run with its result.
func (t *Tally) Add(r *record.Run, result Result) {
	if t.runs == 0 {
		*t = Tally{usage: map[string]usage{}, invented: samples{}, planned: samples{}}
	}
	t.runs++
	k := checker{Run: r, overlaps: listOverlaps(r)}
	for _, p := range r.Publishers {
		t.messages += len(p.Messages)
		for _, m := range p.Messages {
			if k.hasOverlap(m.First().At, m.First().At) {
				t.inOverlaps++
			}
		}
	}
	t.wills += len(r.Devices)
	if len(k.overlaps) > 0 {
		t.overlapping++
	}
	t.countUsage(result)
	if len(result.Findings) > 0 {
		t.failed++
		return
	}
	isPlanned := len(r.Faults) > 0 && !slices.ContainsFunc(r.Faults, func(f record.Fault) bool { return f.Kind != record.PlannedStop })
	inventFaults(r, func(kind invention, verdict Result) {
		t.invented.add(kind, verdict)
		if isPlanned {
			t.planned.add(kind, verdict)
		}
	})
}

func (t *Tally) countUsage(result Result) {
	isNeeded := map[string]bool{}
	for _, names := range result.Excuses {
		for _, name := range names {
			u := t.usage[name]
			u.used++
			if len(names) == 1 {
				u.sole++
				if !isNeeded[name] {
					u.runs++
				}
				isNeeded[name] = true
			}
			t.usage[name] = u
		}
	}
}

// CheckSensitivity returns an error if the checker overlooks an invented fault, or if the rules excuse too many.
func (t *Tally) CheckSensitivity() error {
	var errs []error
	for kind, s := range t.invented {
		if n := s.total - s.noticed - s.passed; n != 0 {
			errs = append(errs, fmt.Errorf("the checker overlooks %d invented %s", n, kind))
		}
		if share := s.percent(s.passed); share >= maxAllowedShare && t.runs-t.failed >= minRuns {
			errs = append(errs, fmt.Errorf("the rules excuse %.1f %% of invented %s; the limit is %d %%", share, kind, maxAllowedShare))
		}
	}
	for kind, s := range t.planned {
		if s.passed > 0 {
			errs = append(errs, fmt.Errorf("the rules excuse %d invented %s in plans with only planned stops", s.passed, kind))
		}
	}
	return errors.Join(errs...)
}

func (t *Tally) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d runs, %d failed, %d with overlapping faults, %d messages (%d during an overlap), %d wills\n",
		t.runs, t.failed, t.overlapping, t.messages, t.inOverlaps, t.wills)
	fmt.Fprintf(&b, "%-22s %-10s %8s %8s %8s\n", "rule", "label", "used", "alone", "in runs")
	for _, r := range listRules() {
		u := t.usage[r.Name]
		fmt.Fprintf(&b, "%-22s %-10s %8d %8d %8d\n", r.Name, r.Label, u.used, u.sole, u.runs)
	}
	t.invented.format(&b, "")
	t.planned.format(&b, " with only planned stops")
	return b.String()
}

func (all samples) format(b *strings.Builder, scope string) {
	for _, kind := range slices.Sorted(maps.Keys(all)) {
		s := all[kind]
		fmt.Fprintf(b, "%d invented %s%s: the rules excuse %.2f %%\n", s.total, kind, scope, s.percent(s.passed))
		for _, cause := range slices.Sorted(maps.Keys(s.causes)) {
			fmt.Fprintf(b, "%8.2f %% %v\n", s.percent(s.causes[cause]), cause)
		}
	}
}
