package group

import (
	"fmt"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file measures the attempts of the members on this node. Nothing here is stored, or affects the fate of a job.

// recordAttempt measures the attempt with which a job has left its member. It must precede applyFate, which counts the job's failure.
func (p *partition) recordAttempt(tx *txn.Tx, f fate.Fate, member message.SessionID, job *msgstore.Stored, end *queue.JobEnd) {
	isInterrupted := f.IsUnconfirmed && end.Event != fate.Downgraded
	if f.Action == fate.Complete && !isInterrupted {
		a := p.openAttempts()
		a.LastSuccess = tx.Now()
		j := &job.Entry.Job
		observeTimes(tx, a, j, end.Timing.BegunAt, j.Failures == 0, job.Entry.QoS > 0)
		return
	}
	// The timeout of an MQTT client has been reported with the end of its connection.
	if f.IsFailure || end.Event == fate.TimedOut && member.Has(message.ReportsResults) {
		p.recordFailure(tx, member, job, describeFailure(end))
	}
}

func describeFailure(end *queue.JobEnd) queue.FailedAttempt {
	failed := queue.FailedAttempt{Cause: groupinfo.CauseRejected, Error: end.Error, BegunAt: end.Timing.BegunAt, IsCharged: true}
	switch {
	case end.Job.Request == fate.WantsRetry:
		failed.Cause = groupinfo.CauseError
	case end.Event == fate.TimedOut:
		failed.Cause = groupinfo.CauseTimeout
	}
	if failed.Error == "" && end.Code != 0 {
		failed.Error = fmt.Sprintf("reason code 0x%02X", end.Code)
	}
	return failed
}

// OnAttemptFailed implements queue.Groups.
func (m *Manager) OnAttemptFailed(tx *txn.Tx, member message.SessionID, job *msgstore.Stored, failed queue.FailedAttempt) {
	m.findPartition(keyOf(job)).recordFailure(tx, member, job, failed)
}

func (p *partition) recordFailure(tx *txn.Tx, member message.SessionID, job *msgstore.Stored, failed queue.FailedAttempt) {
	a, j := p.openAttempts(), &job.Entry.Job
	observeTimes(tx, a, j, failed.BegunAt, j.Failures == 0 && failed.IsCharged, true)
	a.CountFailure(groupinfo.Failure{At: tx.Now(), Cause: failed.Cause, ClientID: member.ClientID, Error: failed.Error})
	switch {
	case j.Failures > 0: // the time of its first failure is not stored
		a.AddEvidence(j.FindID(job.Message), p.m.toWall(j.Since))
	case !failed.MayBeRestart:
		a.AddEvidence(j.FindID(job.Message), tx.Now())
	}
}

// observeTimes adds an attempt that ends now to the histograms. The broker does not see the end of the work on a job of QoS 0.
func observeTimes(tx *txn.Tx, a *groupinfo.Attempts, j *msgstore.Job, begunAt monotonic.Instant, isFirst, isAnswered bool) {
	if begunAt == 0 { // another process has sent the job
		return
	}
	run := monotonic.Of(tx.Now()).Sub(begunAt).Microseconds()
	if isAnswered {
		a.Run.Observe(run)
	}
	if isFirst {
		a.Wait.Observe(int64(tx.Time()-j.Since) - run)
	}
}

// openAttempts allocates the figures at their first use, because many partitions have no member on this node.
func (p *partition) openAttempts() *groupinfo.Attempts {
	if p.attempts == nil {
		p.attempts = new(groupinfo.Attempts)
	}
	return p.attempts
}

// copyAttempts returns the figures for a reader outside of the transaction, or nil.
func (p *partition) copyAttempts() *groupinfo.Attempts {
	if p.attempts == nil {
		return nil
	}
	return new(*p.attempts)
}
