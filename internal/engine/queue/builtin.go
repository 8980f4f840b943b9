package queue

import (
	"cmp"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
)

// JobResult is the answer of a built-in member to a job.
type JobResult struct {
	Event   fate.Event
	Request fate.Request
	// Error is shown with the job while it is retrying, or a dead letter.
	Error    string
	Deferral Deferral
	// BegunAt is the time at which the member began the attempt, which may be long after it got the job. It may be 0.
	BegunAt monotonic.Instant
}

// EndJobs acknowledges jobs for a built-in member, which has them at QoS 1 and can say more than a PUBACK does. It ignores the
// packet identifiers that the connection does not hold any more. Like Puback, it does not wait for the disk.
func (a *Attachment) EndJobs(pids []uint16, result JobResult) {
	q := a.q
	q.lock()
	for i := 0; i < len(pids) && q.att == a; i++ {
		q.applyResult(pids[i], result)
	}
	q.mu.Unlock()
	a.wake()
}

// applyResult requires that the caller has locked q.mu.
func (q *Queue) applyResult(pid uint16, result JobResult) {
	e := q.inflight.byID.find(pid)
	if e == nil || e.state < entrySent {
		return
	}
	if e.isJob() {
		q.setRequest(e, result.Request)
		q.finishJob(e, result.Event)
		end := &q.jobs.finished[len(q.jobs.finished)-1].end
		end.Error, end.Deferral = result.Error, result.Deferral
		end.Timing.BegunAt = cmp.Or(result.BegunAt, end.Timing.BegunAt)
	}
	q.completeEntry(e)
}

// RecallTopic is EndJobs for a job that returns to its group, and that the later jobs of its topic must not overtake. Those return in
// the same transaction, even if they have been sent. topic is from dispatch.HashTopic.
//
// The member may still be about to receive some of them. It recognizes these by an Out.Recalls below the result.
func (a *Attachment) RecallTopic(pid uint16, result JobResult, topic uint64) (recalls uint32) {
	q := a.q
	defer a.wake()
	q.commit(func(*txn.Tx) {
		a.recalls++
		recalls = a.recalls
		if q.att != a {
			return
		}
		q.applyResult(pid, result)
		q.m.logCommit(q.takeJobs(func(groupKey) bool { return true }, func(e *entry) fate.Event {
			if dispatch.HashTopic(e.msg.Topic) == topic {
				return fate.Unavailable
			}
			return fate.None
		}))
	})
	return recalls
}

// DisableAckTimeout is for a built-in member that applies the timeout itself, because only it knows which of its jobs are running.
func (a *Attachment) DisableAckTimeout() {
	a.q.mu.Lock()
	defer a.q.mu.Unlock()
	a.timesOwnJobs = true
}

// AllowPrefetch says that a built-in member works on only this many jobs at once. The rest of its window is for jobs in advance.
func (a *Attachment) AllowPrefetch(parallel int) {
	a.q.mu.Lock()
	defer a.q.mu.Unlock()
	a.parallel = parallel
}

// Drain returns the jobs that a built-in member has not been sent, and all that arrive later.
func (a *Attachment) Drain() {
	q := a.q
	defer q.reportCapacity()
	q.commit(func(*txn.Tx) {
		if q.att != a {
			return
		}
		a.isDrained = true
		q.m.logCommit(q.takeJobs(func(groupKey) bool { return true }, func(e *entry) fate.Event {
			if e.state < entrySent {
				return fate.Unavailable
			}
			return fate.None
		}))
	})
}
