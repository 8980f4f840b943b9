package admin

import (
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// counts are the numbers of an Effect, by keys such as listeners_stopped.
type counts map[string]int

// newEffect reports the changes of a call. It leaves out the counts that are 0.
func newEffect(req interface{ GetDryRun() bool }, c counts) *pb.Effect {
	e := &pb.Effect{DryRun: req.GetDryRun(), Counts: map[string]uint64{}}
	for key, n := range c {
		if n > 0 {
			e.Changed, e.Counts[key] = true, uint64(n)
		}
	}
	return e
}

// oneIf returns the count of a change to a single thing.
func oneIf(changed bool) int {
	if changed {
		return 1
	}
	return 0
}

// choose returns the function that only checks in a dry run, and otherwise the one that makes the change.
func choose[F any](dryRun bool, check, change F) F {
	if dryRun {
		return check
	}
	return change
}
