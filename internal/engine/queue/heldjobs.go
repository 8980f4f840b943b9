package queue

import (
	"cmp"
	"context"

	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Operators can list and change single jobs in the queues of members. The cost depends on the windows of the members, and not on their
// other messages.

// HeldJob is a job in the queue of a member. Job is valid only during the call that gets it.
type HeldJob struct {
	Member  message.SessionID
	Group   groupinfo.Key
	Message *message.Message
	Job     *msgstore.Job
	// MayHaveBegun: the member has been sent the job, or may have been by another node.
	MayHaveBegun bool
	// MayBeOutdated: the session is moving between nodes, so the job must not be changed.
	MayBeOutdated bool
}

// JobChange is what ChangeHeldJobs does with a job.
type JobChange byte

// The changes.
const (
	KeepJob JobChange = iota
	// CancelJob ends a job, which must not have begun.
	CancelJob
	// RetryJobNow ends the pause of a job that waits in the queue for its next attempt.
	RetryJobNow
)

// VisitHeldJobs calls visit inside of a transaction for the jobs of the wanted groups. visit must not call the queues.
func (m *Manager) VisitHeldJobs(isWanted func(groupinfo.Key) bool, visit func(HeldJob)) error {
	return m.reviewHeldJobs(isWanted, func(j HeldJob) JobChange {
		visit(j)
		return KeepJob
	})
}

// ChangeHeldJobs is VisitHeldJobs with a change for each job. It returns when the changes are durable.
func (m *Manager) ChangeHeldJobs(ctx context.Context, k groupinfo.Key, decide func(HeldJob) JobChange) error {
	err := m.reviewHeldJobs(func(other groupinfo.Key) bool { return other == k }, decide)
	return cmp.Or(m.cfg.Txns.Flush(ctx), err)
}

func (m *Manager) reviewHeldJobs(isWanted func(groupinfo.Key) bool, decide func(HeldJob) JobChange) (failure error) {
	members := map[message.SessionID]bool{}
	m.CountJobs(func(member message.SessionID, group, filter string, _ bool) {
		if isWanted(groupinfo.Key{Mountpoint: member.Mountpoint, Name: group, Filter: filter}) {
			members[member] = true
		}
	})
	for member := range members {
		for _, q := range m.queuesOf(member) {
			q.commit(func(*txn.Tx) { failure = cmp.Or(failure, q.reviewJobs(isWanted, decide)) })
			q.wakeConsumer()
		}
	}
	return failure
}

// reviewJobs requires that the caller has locked q.mu.
func (q *Queue) reviewJobs(isWanted func(groupinfo.Key) bool, decide func(HeldJob) JobChange) error {
	if q.closed {
		return nil
	}
	member := q.sessionID()
	keyOf := func(g groupKey) groupinfo.Key {
		return groupinfo.Key{Mountpoint: member.Mountpoint, Name: g.group, Filter: g.filter}
	}
	mayBeOutdated := q.isLeaving() || !q.hasLatestState()
	if !mayBeOutdated {
		if err := q.loadHead(); err != nil {
			return err
		}
	}
	return q.takeJobs(func(g groupKey) bool { return isWanted(keyOf(g)) }, func(e *entry) fate.Event {
		e.owned = false // the caller may keep the message
		wasSent := e.state >= entrySent || e.job.IsBound
		j := HeldJob{Member: member, Group: keyOf(groupKey{e.group, e.filter}), Message: e.msg, Job: &e.job, MayBeOutdated: mayBeOutdated}
		j.MayHaveBegun = wasSent || mayBeOutdated || q.move.isInDoubt(e)
		switch decide(j) {
		case CancelJob:
			return fate.Cancelled
		case RetryJobNow:
			e.job.Due, q.inflight.turns.hasChanged = 0, true
			q.updateStored(e)
		case KeepJob:
		}
		return fate.None
	})
}
