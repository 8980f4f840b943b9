package check

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// The manual promises neither order nor exact counts while faults overlap, and a message may then take any time. In a run with
// overlapping faults, the checker therefore skips order and counts, and reports a slow message only if it stays stuck after the last fault.

// findOverlap reports whether a fault has begun before the cluster had recovered from another one. A clock that was set stays wrong, so
// that fault overlaps all later ones.
func (k *checker) findOverlap() bool {
	if !k.MayOverlap {
		return false
	}
	for i, earlier := range k.Faults {
		until := k.findRecovery(earlier.To)
		if earlier.Has(record.ClockStep) {
			until = record.Never
		}
		overlaps := func(f record.Fault) bool {
			isSame := f.Kind == earlier.Kind && f.From == earlier.From // a blackout has an entry for each node
			return !isSame && f.From < until
		}
		if slices.ContainsFunc(k.Faults[i+1:], overlaps) {
			return true
		}
	}
	return false
}

// findCalm returns the time at which the cluster had recovered from all faults.
func (k *checker) findCalm() (calm record.Time) {
	for _, f := range k.Faults {
		calm = max(calm, k.findRecovery(f.To))
	}
	return calm
}
