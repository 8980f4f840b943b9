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
	// maxAllowedShare is the percentage of the invented faults of one kind that the allowances must stay below.
	maxAllowedShare = 5
	// minRuns is the number of runs from which that percentage is meaningful.
	minRuns = 40
)

// Tally sums the results of runs, and measures the sensitivity of the checker on those that passed. Its zero value is empty.
type Tally struct {
	runs, failed, messages, wills int
	excused                       map[Allowance]int
	// invented has all runs, and planned those with only planned stops.
	invented, planned samples
}

// sample counts the verdicts on invented faults of one kind.
type sample struct {
	total, noticed, allowed int
	excused                 map[Allowance]int
}

type samples map[invention]*sample

func (all samples) add(kind invention, verdict Result) {
	if all[kind] == nil {
		all[kind] = &sample{excused: map[Allowance]int{}}
	}
	s := all[kind]
	s.total++
	s.noticed += len(verdict.Findings)
	for excuse := range verdict.Excused {
		s.excused[excuse]++
		s.allowed++
	}
}

func (s *sample) percent(n int) float64 { return 100 * float64(n) / float64(s.total) }

// Add counts a run with its result.
func (t *Tally) Add(r *record.Run, result Result) {
	if t.runs++; t.runs == 1 {
		t.excused, t.invented, t.planned = map[Allowance]int{}, samples{}, samples{}
	}
	for _, p := range r.Publishers {
		t.messages += len(p.Messages)
	}
	t.wills += len(r.Devices)
	for excuse, n := range result.Excused {
		t.excused[excuse] += n
	}
	if len(result.Findings) > 0 {
		t.failed++
		return
	}
	isPlanned := len(r.Faults) > 0 && !slices.ContainsFunc(r.Faults, func(f record.Fault) bool { return f.Kind != record.PlannedStop })
	inventFaults(r, func(kind invention, verdict Result) {
		if t.invented.add(kind, verdict); isPlanned {
			t.planned.add(kind, verdict)
		}
	})
}

// CheckSensitivity returns an error if the checker overlooks an invented fault, or if the allowances excuse too many.
func (t *Tally) CheckSensitivity() error {
	var errs []error
	for kind, s := range t.invented {
		if n := s.total - s.noticed - s.allowed; n != 0 {
			errs = append(errs, fmt.Errorf("the checker overlooks %d invented %s", n, kind))
		}
		if share := s.percent(s.allowed); share >= maxAllowedShare && t.runs-t.failed >= minRuns {
			errs = append(errs, fmt.Errorf("the allowances excuse %.1f %% of invented %s; the limit is %d %%", share, kind, maxAllowedShare))
		}
	}
	for kind, s := range t.planned {
		if s.allowed > 0 {
			errs = append(errs, fmt.Errorf("the allowances excuse %d invented %s in plans with only planned stops", s.allowed, kind))
		}
	}
	return errors.Join(errs...)
}

func (t *Tally) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d runs, %d failed, %d messages, %d wills\n", t.runs, t.failed, t.messages, t.wills)
	for _, excuse := range slices.Sorted(maps.Keys(t.excused)) {
		fmt.Fprintf(&b, "%8d × %v\n", t.excused[excuse], excuse)
	}
	t.invented.format(&b, "")
	t.planned.format(&b, " with only planned stops")
	return b.String()
}

func (all samples) format(b *strings.Builder, scope string) {
	for _, kind := range slices.Sorted(maps.Keys(all)) {
		s := all[kind]
		fmt.Fprintf(b, "%d invented %s%s: allowances excuse %.2f %%\n", s.total, kind, scope, s.percent(s.allowed))
		for _, excuse := range slices.Sorted(maps.Keys(s.excused)) {
			fmt.Fprintf(b, "%8.2f %% %v\n", s.percent(s.excused[excuse]), excuse)
		}
	}
}
