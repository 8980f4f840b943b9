package queue

import (
	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
)

// Some failures do not make a job leave its member. They are reported separately, so that the groups can show them to operators.

// FailedAttempt describes an attempt that has failed.
type FailedAttempt struct {
	Cause groupinfo.Cause
	// Error may be empty.
	Error string
	// BegunAt is JobTiming.BegunAt.
	BegunAt monotonic.Instant
	// IsCharged: the attempt counts against the delivery limit.
	IsCharged bool
	// MayBeRestart: the connection that has ended had completed other jobs, as that of a healthy worker in a deployment has.
	MayBeRestart bool
}

// reportInterruption reports one failed attempt for a connection that has failed. culprit is nil if no job is charged for it.
// The caller has locked q.mu.
func (a *Attachment) reportInterruption(tx *txn.Tx, culprit *entry, reason string) {
	q, e := a.q, culprit
	if e == nil {
		e = q.findOldestBegun()
	}
	if e == nil {
		return
	}
	failed := FailedAttempt{Cause: groupinfo.CauseTimeout, BegunAt: e.timing.BegunAt, IsCharged: culprit != nil}
	if a.timeout == timeoutNone {
		failed.Cause, failed.Error = groupinfo.CauseDisconnect, reason
		failed.MayBeRestart = a.hasCompletedJob
	}
	q.m.groups.OnAttemptFailed(tx, q.sessionID(), new(e.asStored()), failed)
}

// findOldestBegun skips the jobs with a request, whose failure is reported when they leave. The caller has locked q.mu.
func (q *Queue) findOldestBegun() *entry {
	for _, e := range q.inflight.entries() {
		if e.turn == turnBegun && e.request() == fate.NoRequest {
			return e
		}
	}
	return nil
}

// ReportFailure is for a built-in member whose attempt has failed, but which does not blame the job.
func (a *Attachment) ReportFailure(pid uint16, errorText string, begunAt monotonic.Instant) {
	q := a.q
	q.commit(func(tx *txn.Tx) {
		if q.att != a {
			return
		}
		if e := q.inflight.byID.find(pid); e != nil && e.isJob() {
			failed := FailedAttempt{Cause: groupinfo.CauseError, Error: errorText, BegunAt: begunAt}
			q.m.groups.OnAttemptFailed(tx, q.sessionID(), new(e.asStored()), failed)
		}
	})
}
