package check

import (
	"cmp"
	"slices"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// The manual promises no order while faults overlap, and a message may then take any time. This file says when that was the case.
// Everything that happened before or after those times is checked as in any other run. Counts need no such gap, because the rules in
// counts.go already permit one count for each job whose outcome a fault has hidden or destroyed.

// listOverlaps returns the times in which faults have overlapped, in order and without common moments. An overlap begins with a fault that
// comes before the cluster has recovered from another one, and ends when it has recovered from both. A clock that was set stays wrong, so
// each later fault is an overlap, but the calm times between those faults are not.
func listOverlaps(r *record.Run) []record.Interval {
	if !r.MayOverlap {
		return nil
	}
	k := checker{Run: r}
	var all []record.Interval
	for i, earlier := range r.Faults {
		recovered := k.findRecovery(earlier.To)
		for _, f := range r.Faults[i+1:] {
			isSame := f.Kind == earlier.Kind && f.From == earlier.From // a blackout has an entry for each node
			if !isSame && (f.From < recovered || earlier.Has(record.ClockStep)) {
				all = append(all, record.Interval{From: f.From, To: max(recovered, k.findRecovery(f.To))})
			}
		}
	}
	return mergeIntervals(all)
}

func mergeIntervals(all []record.Interval) (merged []record.Interval) {
	slices.SortFunc(all, func(a, b record.Interval) int { return cmp.Compare(a.From, b.From) })
	for _, in := range all {
		if last := len(merged) - 1; last >= 0 && in.From <= merged[last].To {
			merged[last].To = max(merged[last].To, in.To)
		} else {
			merged = append(merged, in)
		}
	}
	return merged
}

// hasOverlap reports whether faults have overlapped at some time in an interval.
func (k *checker) hasOverlap(from, to record.Time) bool {
	return slices.ContainsFunc(k.overlaps, func(o record.Interval) bool { return o.Overlaps(from, to) })
}

// listCalms returns the times before, between and after the overlaps. The first begins at 0.
func (k *checker) listCalms() (calms []record.Interval) {
	var from record.Time
	for _, o := range k.overlaps {
		calms, from = append(calms, record.Interval{From: from, To: o.From}), o.To
	}
	return append(calms, record.Interval{From: from, To: record.Never})
}

// isInOverlap reports whether faults have overlapped between the publication of a message and the arrival of the one that has overtaken
// it. A later overlap cannot have caused the swap, even if the message was still missing then.
func (k *checker) isInOverlap(s swap) bool { return k.hasOverlap(s.First().At, s.later.copies[0].At) }
