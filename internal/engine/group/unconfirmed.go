package group

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file counts and logs the jobs that may not have been done.

// describeUnconfirmed returns the error for the dead letter of an unconfirmed job.
func describeUnconfirmed(e fate.Event) string {
	switch e {
	case fate.Downgraded:
		return groupinfo.DowngradedText
	case fate.Acknowledged:
		return groupinfo.CompletedText
	case fate.Interrupted:
		return groupinfo.InterruptedText
	default:
		return ""
	}
}

// isExpendable reports whether a job is a dead letter that may use only the room that others leave.
func (p *partition) isExpendable(j *msgstore.Job) bool {
	isInterrupted := j.Death != nil && j.Death.Reason == groupinfo.ReasonUnconfirmed && j.Death.Error != groupinfo.DowngradedText
	if !isInterrupted {
		return false
	}
	d := p.m.findDeclaration(p.key)
	return d != nil && d.DropsOldUnconfirmed
}

func (p *partition) countUnconfirmed(tx *txn.Tx, e fate.Event, member string) {
	p.count(tx).Unconfirmed++
	if e != fate.Downgraded {
		p.m.unconfirmed.Inc()
		p.unlogged.interrupted++
		return
	}
	p.m.downgraded.Inc()
	p.downgraded++
	p.unlogged.downgraded.jobs++
	p.unlogged.downgradedFor = member
}

// unlogged has the unconfirmed jobs that the log has not mentioned yet.
type unlogged struct {
	interrupted          int
	downgraded, expended reminder
	// downgradedFor is the client id of the member that got the last downgraded job.
	downgradedFor string
}

// reminder limits the warnings about a condition that can apply to every job for months.
type reminder struct {
	jobs      int
	notBefore time.Time
}

const reminderInterval = 10 * time.Minute

// takeDue returns the number of jobs for a warning, or 0 if none is due.
func (r *reminder) takeDue(now time.Time) int {
	jobs := r.jobs
	if jobs == 0 || now.Before(r.notBefore) {
		return 0
	}
	*r = reminder{notBefore: now.Add(reminderInterval)}
	return jobs
}

func (p *partition) logUnconfirmed(now time.Time) {
	log, u := p.m.cfg.Logger, &p.unlogged
	if u.interrupted > 0 {
		log.Warn("the exchange of some QoS 2 jobs was interrupted, so their work may not have been done",
			"group", p.key.String(), "jobs", u.interrupted)
		u.interrupted = 0
	}
	if jobs := u.downgraded.takeDue(now); jobs > 0 {
		log.Warn("jobs were sent at QoS 0, so their work may not have been done; make the worker subscribe with QoS 1 or 2",
			"group", p.key.String(), "client", u.downgradedFor, "jobs", jobs)
	}
	if jobs := u.expended.takeDue(now); jobs > 0 {
		log.Warn("the oldest unconfirmed jobs were deleted, because of max_dead_letters, max_dead_letter_bytes or a lack of disk space",
			"group", p.key.String(), "jobs", jobs)
	}
}
