package queue

import (
	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// A job with Delivery.MustReturn would overtake an older job of its topic, and normally returns to its group at once. It cannot do so
// while it is in doubt, because a former owner may have it too. The queue then keeps and marks it, and returns it when the doubt ends,
// before the client can get it.

func (j *jobs) markOvertaking(dispatchID ticket.ID) {
	if j.overtaking == nil {
		j.overtaking = map[ticket.ID]bool{}
	}
	j.overtaking[dispatchID] = true
}

// returnOvertaking returns the marked jobs that are no longer in doubt. If there were any, the caller has to begin a transaction, which
// passes them to their groups. The caller has locked q.mu.
func (q *Queue) returnOvertaking() (hasReturned bool) {
	marked := q.jobs.overtaking
	if !q.move.isIncomplete() {
		q.jobs.overtaking = nil
	}
	if len(marked) == 0 || q.closed || q.isBeingDrained() || !q.hasLatestState() {
		return false
	}
	q.m.logCommit(q.takeJobs(func(groupKey) bool { return true }, func(e *entry) fate.Event {
		isFree := e.state < entrySent && !e.isBound() && !q.move.isInDoubt(e)
		if !isFree || !marked[e.job.DispatchID] {
			return fate.None
		}
		hasReturned = true
		return fate.Unavailable
	}))
	return hasReturned
}
