package queue

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Groups owns the jobs of shared groups. Implemented by group.Manager.
type Groups interface {
	// FinishJob is called in the transaction in which a job leaves the queue of a member. It must not call the queues, or keep
	// the message of a completed job.
	FinishJob(tx *txn.Tx, member message.SessionID, job *Stored, end JobEnd)
	// OnAttemptFailed is called for a failure that FinishJob will not report, before it is charged to the job. It must not call the queues.
	OnAttemptFailed(tx *txn.Tx, member message.SessionID, job *Stored, failed FailedAttempt)
	// EndMember is called in the transaction that deletes the queue of a durable member, with the tickets that it has seen.
	EndMember(tx *txn.Tx, member message.SessionID, seen ticket.Set)
	// OnJobMerged is called for each job of a Page that is in the queue after the merge. Like the next two methods, it
	// must not call the queues.
	OnJobMerged(tx *txn.Tx, member message.SessionID, job *Stored)
	// OnJobOutdated is called for a job that a merge removes, because it has left the member's queue on another node.
	OnJobOutdated(tx *txn.Tx, member message.SessionID, job *Stored)
	// OnHandedOver is called before the deletion of a queue, of which the new owner has merged all pages.
	OnHandedOver(tx *txn.Tx, member message.SessionID)
	// WantsBack reports whether a job that a member cannot receive now should go to another one. It must not call the queues.
	WantsBack(tx *txn.Tx, member message.SessionID, group, filter string, isOffline bool) bool
	// OnCapacityChanged reports that Manager.Capacity may have another result. It is called outside of a transaction.
	OnCapacityChanged(member message.SessionID)
	// FindDeclaration returns nil unless the group of a job is declared. It is called under any lock.
	FindDeclaration(job *Stored) *groupinfo.Declaration
	// CountWaiting returns the number of jobs that no member holds.
	CountWaiting() int64
}

// jobs tracks the messages that shared groups have dispatched to a queue. A job is an ordinary entry in the backlog or the window, with
// one difference: it still belongs to its group. So the queue never drops it, and code that removes one must call finishJob. The group
// then decides its fate in the transaction that deletes the entry. Guarded by Queue.mu.
type jobs struct {
	// stored is an index of the stored jobs by sequence number, so that they can be found without reading the whole queue.
	stored map[uint64]storedJob
	// isUnread says that stored may lack the jobs of a previous process. indexJobs adds them.
	isUnread bool
	// isListed says that the queue has been added to Manager.workers.
	isListed bool
	// overtaking has the dispatch IDs of the jobs that have to return when their doubt ends; see returnOvertaking.
	overtaking map[ticket.ID]bool
	// finished has the jobs that have left the queue. Queue.save passes them to their groups in the next transaction.
	finished []finishedJob
}

// groupKey identifies a shared group within the mountpoint of the session.
type groupKey struct{ group, filter string }

// storedJob has the fields of a stored job that reports need without reading the disk.
type storedJob struct {
	groupKey
	stamp       uint64
	qos         byte
	isUncounted bool
}

// finishedJob has the arguments for Groups.FinishJob.
type finishedJob struct {
	Stored
	end     JobEnd
	isOwned bool // see Delivery.Owned
}

func (j *jobs) addStored(seq uint64, e *msgstore.Entry) {
	if e.Job.Since == 0 {
		return
	}
	if j.stored == nil {
		j.stored = map[uint64]storedJob{}
	}
	j.stored[seq] = storedJob{groupKey{e.Group, e.Filter}, e.To.Stamp(), e.QoS, e.Job.IsUncounted}
}

// acceptJob reports whether the queue keeps a job. Otherwise the job returns to its group at once. The limits of the queue do not apply.
// A job that the client cannot receive now is still kept if it can wait on disk for a client that is only unavailable, or if it is in
// doubt.
func (in *arrival) acceptJob() (isKept bool) {
	q, d := in.q, &in.d
	event := q.findObstacle(d.Message, d.Group, d.Filter)
	canWaitOnDisk := event == fate.Unavailable && q.stored && in.qos > 0
	if d.MustReturn {
		event, canWaitOnDisk = fate.Unavailable, false
	}
	isInDoubt := d.Stamp < q.move.missing && in.qos > 0 || q.move.mayBeDoneUnseen(in.qos, d.Stamp)
	if event == fate.None || canWaitOnDisk || isInDoubt {
		q.listAsWorker()
		if q.att != nil && d.QoS == 2 {
			q.att.takesBoundJobs = true
		}
		if d.MustReturn {
			q.jobs.markOvertaking(d.Job.DispatchID)
		}
		if event != fate.None {
			q.m.jobHolders.Store(q, nil) // the job keeps its place unless another member is online
		}
		return true
	}
	if event == fate.Forbidden {
		q.m.withheld.Inc()
	}
	q.finishJob(&entry{msg: d.Message, qos: in.qos, retain: d.Retain, entryOrigin: q.originFor(d)}, event)
	return false
}

// findObstacle returns the event for a job that the client cannot receive at present, and otherwise fate.None. The caller has locked q.mu.
func (q *Queue) findObstacle(m *message.Message, group, filter string) fate.Event {
	switch h := q.backlog.blocked; {
	case !q.isReceiving() || q.att.isDrained || h.isGroupForbidden(group, filter):
		return fate.Unavailable
	case h.isForbidden(m.Topic, group, filter) || q.isWithheld(Subject{group, filter, m.Topic}):
		return fate.Forbidden
	}
	return fate.None
}

// finishJob reports the end of e with the next transaction, if e is a job.
func (q *Queue) finishJob(e *entry, event fate.Event) {
	if e.isJob() {
		q.addFinished(e, event)
	}
}

func (q *Queue) addFinished(e *entry, event fate.Event) {
	if e.owned { // the group needs the message for longer than the entry does
		e.msg.Hold()
	}
	if q.isRequestInDoubt(e) {
		e.job.Request = 0
	}
	n := len(q.jobs.finished)
	q.jobs.finished = slices.Grow(q.jobs.finished, 1)[:n+1]
	f := &q.jobs.finished[n] // is zero, and is filled in place because it is large
	f.Seq, f.Message = e.seq, e.msg
	f.isOwned = e.owned
	e.fillRecord(&f.Entry)
	f.end = e.describeEnd(event)
	if q.att != nil && !q.att.hasCompletedJob {
		q.att.hasCompletedJob = f.end.IsConfirmed()
	}
}

// reportFinished passes the finished jobs to their groups.
func (j *jobs) reportFinished(tx *txn.Tx, groups Groups, member message.SessionID) {
	for i := 0; groups != nil && i < len(j.finished); i++ {
		f := &j.finished[i]
		groups.FinishJob(tx, member, &f.Stored, f.end)
		if f.isOwned && f.end.IsConfirmed() {
			f.Message.Release()
		}
	}
	clear(j.finished)
	j.finished = j.finished[:0]
}

// takeJobs calls decide for each job of the wanted groups, wherever in the queue it is. The job stays if the result is fate.None.
// Otherwise it is removed, and its group gets that event with the next transaction. The caller has locked q.mu.
func (q *Queue) takeJobs(isWanted func(groupKey) bool, decide func(*entry) fate.Event) error {
	stored, err := q.readJobs(isWanted)
	q.takeReadJobs(stored, isWanted, decide)
	return err
}

// takeReadJobs is takeJobs for the result of readJobs, and for the jobs that are only in memory.
func (q *Queue) takeReadJobs(stored []Stored, isWanted func(groupKey) bool, decide func(*entry) fate.Event) {
	take := func(e *entry) bool {
		if !e.isJob() || !isWanted(groupKey{e.group, e.filter}) {
			return false
		}
		event := decide(e)
		if event != fate.None {
			q.finishJob(e, event)
		}
		return event != fate.None
	}
	q.takeUnstored(take)
	q.takeStored(stored, take)
}

// readJobs returns the stored jobs of the wanted groups. The caller has locked q.mu.
func (q *Queue) readJobs(isWanted func(groupKey) bool) ([]Stored, error) {
	if err := q.indexJobs(); err != nil {
		return nil, err
	}
	seqs := slices.DeleteFunc(slices.Sorted(maps.Keys(q.jobs.stored)), func(seq uint64) bool { return !isWanted(q.jobs.stored[seq].groupKey) })
	return q.readMessages(seqs)
}

// VisitStoredJobs calls visit for the stored jobs in all queues, in one transaction for each queue. visit must not call the queues.
func (m *Manager) VisitStoredJobs(isWanted func(groupinfo.Key) bool, visit func(*txn.Tx, message.SessionID, *Stored)) (failure error) {
	for _, q := range m.everyQueue() {
		if !q.stored || !q.mayHaveJobs() {
			continue
		}
		q.commit(func(tx *txn.Tx) {
			if q.closed {
				return
			}
			id := q.sessionID()
			list, err := q.readJobs(func(g groupKey) bool {
				return isWanted(groupinfo.Key{Mountpoint: id.Mountpoint, Name: g.group, Filter: g.filter})
			})
			if !msgstore.IsDamaged(err) { // those jobs will never be sent
				failure = cmp.Or(failure, err)
			}
			for i := range list {
				visit(tx, id, &list[i])
			}
		})
	}
	return failure
}

func (q *Queue) mayHaveJobs() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.contents == nil {
		return q.packed.mayHaveJobs
	}
	return !q.stored || q.jobs.isUnread || len(q.jobs.stored) > 0
}

// indexJobs finds the jobs that a previous process has stored. The caller has locked q.mu.
func (q *Queue) indexJobs() error {
	if !q.jobs.isUnread {
		return nil
	}
	err := errors.Join(q.loadExtent(), q.newLister().eachEntry(0, q.m.pageSize, func(s Stored) bool {
		q.jobs.addStored(s.Seq, &s.Entry)
		return true
	}))
	q.jobs.isUnread = err != nil
	q.listAsWorker()
	return err
}

// finishJobs finishes all jobs of a session that has ended. It returns false, and changes nothing, if they cannot be read at present.
// The jobs in a damaged file never can, and are counted as lost. The caller has locked q.mu.
func (end ending) finishJobs() bool {
	q, all := end.q, func(groupKey) bool { return true }
	stored, err := q.readJobs(all)
	q.m.logCommit(err)
	if err != nil && !msgstore.IsDamaged(err) {
		return false
	}
	q.takeReadJobs(stored, all, func(e *entry) fate.Event {
		mayBeSent := e.state == entrySent || q.isBeingDrained() // the next owner may have sent it
		switch {
		case q.stored && q.m.cfg.Failover.WasFetched(e.ticket.ID):
			return fate.Fetched
		case e.state == entryReceived: // MQTT does not count it as lost
		case e.qos == 2 && (mayBeSent || q.move.isInDoubt(e)):
			q.m.sharedLost.Inc()
			e.job.IsBound = true
		}
		return fate.Unavailable
	})
	return true
}

// ForgetJobs deletes the jobs of a durable session for which another node has accounted. A job that the present connection has been
// sent stays, because its exchange has to end.
func (m *Manager) ForgetJobs(id message.SessionID, jobs ticket.Set) (err error) {
	q := m.Get(id)
	if q == nil || !q.stored {
		return nil
	}
	q.commit(func(*txn.Tx) {
		if q.closed || q.isBeingDrained() {
			return
		}
		err = q.takeJobs(func(groupKey) bool { return true }, func(e *entry) fate.Event {
			if q.isWithClient(e) || !jobs.Has(e.ticket.ID) {
				return fate.None
			}
			return fate.Fetched
		})
	})
	return err
}

// HasSeen reports whether a queue on this node has or had an entry.
func (m *Manager) HasSeen(id message.SessionID, entry ticket.ID) bool {
	q := m.Get(id)
	if q == nil {
		return false
	}
	q.lock()
	defer q.mu.Unlock()
	return q.loadExtent() == nil && q.ledger.seen.Has(entry)
}

// offerJobsBack returns the jobs that the client cannot receive, now or as soon as another member is online.
func (q *Queue) offerJobsBack() {
	if q.mayHaveJobs() && q.m.groups != nil {
		q.returnJobs(false)
	}
}

// ReturnJobs returns the jobs of offline and restricted members to those groups that want them back.
func (m *Manager) ReturnJobs() {
	for key := range m.jobHolders.Range {
		key.(*Queue).returnJobs(false)
	}
}

// ReturnUnsentJobs returns the jobs that wait behind the full window of a member.
func (m *Manager) ReturnUnsentJobs(id message.SessionID) {
	for _, q := range m.queuesOf(id) {
		q.returnJobs(true)
	}
}

// returnJobs returns the jobs that decideReturn selects, to those groups that want them back now. If a group does not, because it has no
// other member online, the queue stays in Manager.jobHolders for the next ReturnJobs. isStalled also returns the unsent jobs of a client
// that could receive them.
func (q *Queue) returnJobs(isStalled bool) {
	defer q.wakeConsumer()
	q.commit(func(tx *txn.Tx) {
		q.m.jobHolders.Delete(q)
		if q.closed || q.isBeingDrained() {
			return
		}
		hasLeft := false
		err := q.takeJobs(func(g groupKey) bool {
			isWanted := q.m.groups.WantsBack(tx, q.sessionID(), g.group, g.filter, q.att == nil) && q.hasLatestState()
			hasLeft = hasLeft || !isWanted
			return isWanted
		}, func(e *entry) fate.Event { return q.decideReturn(e, isStalled) })
		q.m.logCommit(err)
		hasObstacle := !q.isReceiving() || q.backlog.blocked.len() > 0
		if err != nil || hasLeft && hasObstacle {
			q.m.jobHolders.Store(q, nil)
		}
	})
}

// isBound reports whether the member may have received a job with QoS 2, so that no other member may get it.
func (e *entry) isBound() bool { return e.job.IsBound || e.qos == 2 && e.state >= entrySent }

// isWithClient reports whether the present connection has been sent a job. The caller has locked q.mu.
func (q *Queue) isWithClient(e *entry) bool {
	return e.state >= entrySent && q.att != nil && e.sentHere
}

// decideReturn returns the event with which a job returns to its group, or fate.None if it stays. A job stays if it was sent with QoS 2
// [MQTT-4.8.2-4], if it was sent on the present connection, or if it is in doubt. The caller has locked q.mu.
func (q *Queue) decideReturn(e *entry, isStalled bool) fate.Event {
	if e.isBound() || q.isWithClient(e) {
		return fate.None
	}
	if q.move.isInDoubt(e) {
		q.reportMerge(e.msg, true)
		return fate.None
	}
	event := q.findObstacle(e.msg, e.group, e.filter)
	isUnsent := e.pid == 0 || e.turn == turnParked
	if event == fate.None && isStalled && isUnsent && !q.isByTopic(e) { // by_topic would choose this member again
		return fate.Unavailable
	}
	return event
}

func (q *Queue) isByTopic(e *entry) bool {
	return q.m.groups.FindDeclaration(new(e.asStored())).ChoosePolicy(e.job.Policy) == "by_topic"
}
