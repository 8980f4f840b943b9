package dispatch

import "github.com/mqadmin/mqadmin/internal/mqtt/ticket"

// If jobs differ in length, the times of a few of them do not show whether a member works in parallel. Their order does. A member
// begins its jobs in the order of their arrival, so it was working on all older ones when it finished a job before them.

const (
	// maxShown limits the jobs at once that the order can show. The order cannot tell whether a member that begins every job
	// only becomes slower.
	maxShown = 64
	// forgetAfter is the number of completions after which one of these jobs no longer counts.
	forgetAfter = 8
	// runTime is the time within which the acknowledgements arrive that a client has held back for an older job.
	runTime ticket.Time = 10_000
)

// overtaking finds how many jobs a QoS 1 member works on at once.
type overtaking struct {
	// shown is the largest such number lately, or 0. age counts the completions since it has changed.
	shown, age int
	// run is the number of jobs that were acknowledged together at runAt. formerRunAt is the time of the run before.
	run                int
	runAt, formerRunAt ticket.Time
}

// countPlaces leaves room to find further threads.
func (o *overtaking) countPlaces() int { return 2 * o.shown }

func (o *overtaking) recordCompletion(job Job, at ticket.Time) {
	atOnce := max(int(job.overtaken)+1, o.endRun(job, at))
	o.age++
	switch {
	case atOnce > 1 && atOnce >= o.shown:
		o.shown, o.age = min(atOnce, maxShown), 0
	case o.age >= forgetAfter:
		o.shown, o.age = max(o.shown-1, 0), 0
	}
}

// endRun is for clients that acknowledge in order, and thus together with the job that was overtaken. It returns the length of the
// run that a job follows, or 0. A member that does all its jobs in turn and then acknowledges them has runs too, but none of
// its jobs outlasts two of them.
func (o *overtaking) endRun(job Job, at ticket.Time) (atOnce int) {
	if elapsed(o.runAt, at) < runTime {
		o.run++
		return 0
	}
	wasHeldBack := o.run > 1 && elapsed(o.formerRunAt, o.runAt) > reserve
	if wasHeldBack && job.Since < o.formerRunAt {
		atOnce = o.run + 1
	}
	o.run = 1
	o.runAt, o.formerRunAt = at, o.runAt
	return atOnce
}
