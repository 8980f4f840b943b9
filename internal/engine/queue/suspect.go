package queue

import (
	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
)

// When a connection fails, the broker can only guess which job was at fault. That job may become a suspect, whose next attempt is the
// only job of its client.
//
// For example, a worker runs the QoS 2 jobs 1 to 5 in parallel, and job 3 crashes it. Job 1 is blamed, is sent alone, and succeeds. Once
// job 3 has been blamed and is sent alone, each further crash is certainly its own. So a job is given up only for a failure of its own,
// unless its group allows only one attempt.

// isSuspect reports whether a job has to be sent alone. That is so after a failure, unless Job.WasRefused says that the failure has
// harmed no other job. A member sets that flag by refusing the job, and chargeJob sets it for a harmless failure.
func (e *entry) isSuspect() bool { return e.job.Failures > 0 && !e.job.WasRefused }

// isolation says whether a suspect keeps the other jobs of a connection waiting.
type isolation byte

const (
	isolationNone isolation = iota
	// isolationAwaited: a suspect is parked until the client has finished the jobs before it.
	isolationAwaited
	// isolationActive: the client has a suspect.
	isolationActive
)

// timeout says whether the ack timeout has closed a connection.
type timeout byte

const (
	timeoutNone timeout = iota
	// timeoutSilent: any of its jobs may have stopped the whole client.
	timeoutSilent
	// timeoutAlive: the client was completing other jobs, so the overdue one hangs by itself.
	timeoutAlive
)

// chargeJob counts an attempt for the job that findCulprit has chosen. The caller has locked q.mu.
func (a *Attachment) chargeJob(tx *txn.Tx, e *entry, rules *groupinfo.Declaration) {
	q := a.q
	wasAlone, wasFirst, wasLast := q.inflight.turns.begun == 1, e.job.Failures == 0, fate.IsLastAttempt(e.job.Failures, rules)
	hasHung := a.timeout == timeoutAlive || a.timeout != timeoutNone && wasAlone
	isCertain := wasAlone || hasHung
	if wasLast && !wasFirst && !isCertain {
		e.job.WasRefused = false // the last attempt is repeated alone
		q.updateStored(e)
		return
	}
	CountFailure(tx, &e.job, rules)
	if wasLast {
		q.endJob(tx, e, fate.Exhausted)
		return
	}
	// One failure is usually a restart. If there is another, the other jobs of a QoS 1 member only return to their group.
	isHarmless := hasHung || wasFirst && !fate.IsLastAttempt(e.job.Failures, rules)
	e.job.WasRefused = isHarmless && e.qos < 2 && !a.takesBoundJobs
	q.updateStored(e)
}
