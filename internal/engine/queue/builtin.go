package queue

import (
	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
)

// EndJobs acknowledges jobs for a built-in member, which has them at QoS 1 and can say more than a PUBACK does. It ignores the
// packet identifiers that the connection does not hold any more. Like Puback, it does not wait for the disk.
func (a *Attachment) EndJobs(pids []uint16, event fate.Event, r fate.Request, errorText string, d Deferral) {
	q := a.q
	q.lock()
	for i := 0; i < len(pids) && q.att == a; i++ {
		e := q.inflight.byID.find(pids[i])
		if e == nil || e.state < entrySent {
			continue
		}
		if e.isJob() {
			q.setRequest(e, r)
			q.finishJob(e, event)
			end := &q.jobs.finished[len(q.jobs.finished)-1].end
			end.Error, end.Deferral = errorText, d
		}
		q.completeEntry(e)
	}
	q.mu.Unlock()
	a.wake()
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
