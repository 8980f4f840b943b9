package queue

import (
	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// move is the state of a queue whose session comes from another node, or leaves for one. Its main job is to decide which entries are in
// doubt: another node may have delivered them, so sending them here could repeat a QoS 2 message or a job.
//
// Each registration of a session has a stamp, and stamps rise. Each entry has the stamp of the first registration whose node may have
// received it. For example, a session has stamp 10 on node A, and moves to node B with stamp 20 while A does not answer. On B, missing
// is then 20. A message that is published now gets stamp 20, and is sent. One whose offer to A had no answer arrives with stamp 10, and
// is blocked. When A's queue or its replica is merged, the entry is either deleted, because A has completed it, or SetMissing unblocks
// it.
//
// Between two calls of Open, missing and silent only fall, and merged only rises. Guarded by Queue.mu.
type move struct {
	// stamp is that of the present registration; see OpenRequest.Stamp.
	stamp uint64
	// token is 0 unless the queue is being exported. It is the Page.Token of all pages, and no message enters or leaves meanwhile.
	token uint64
	// missing is the stamp below which jobs and QoS 2 entries are in doubt, because a source has not been merged. 0 means that all are.
	missing uint64
	// silent is the stamp below which QoS 2 entries stay in doubt even after the merge of a replica. The replica's node may still be running
	// behind a cut, and may have delivered more than the replica shows. See SetSilent.
	silent uint64
	// merged is the ticket time up to which all sources have handed over their entries. Those entries are not in doubt, unless they are
	// jobs. arrived is the time at which the session has come to this node; see Candidate.
	merged, arrived ticket.Time
	// restoredEnd is above the sequence numbers of all entries that a previous process has stored.
	restoredEnd uint64
	// doubtsRestored puts the jobs and QoS 2 entries below restoredEnd in doubt. Another node may have delivered them from this node's
	// replica; see OpenRequest.MayHaveSources.
	doubtsRestored bool
	// isFetching says that the sources are being asked for the first time.
	isFetching bool
	// hasSources says that a source may still have older messages, so that entries can be early; see Candidate.
	hasSources bool

	early earlyState
}

// isInDoubt reports whether a message must wait, because a former owner that has not answered may have delivered it. An ordinary QoS 1
// message never waits, because it may arrive twice. A job waits at any QoS, because both nodes would count it. It would also get a new
// ticket if it returned to its group, and a merge would then not recognize it.
func (v move) isInDoubt(e *entry) bool {
	mustNotRepeat := e.qos == 2 || e.isJob()
	mayBeOnSource := e.seq != 0 && e.stamp < v.missing && !v.isMerged(e)
	return mustNotRepeat && mayBeOnSource || v.awaitsSilentNode(e)
}

// awaitsSilentNode reports whether an entry is in a doubt that no replica can end. Only the silent node itself or an operator can, so
// the entry may wait for days. It implies isInDoubt.
func (v move) awaitsSilentNode(e *entry) bool {
	mustNotRepeat := e.qos == 2 || e.isJob()
	isExposed := mustNotRepeat && v.doubtsRestored && e.seq < v.restoredEnd
	mayBeDelivered := v.mayBeDoneUnseen(e.qos, e.stamp) && !v.isMerged(e)
	return e.seq != 0 && (isExposed || mayBeDelivered)
}

// mayBeDoneUnseen reports whether a message has QoS 2, and was with a former owner that may have continued after the last write to its
// replica.
func (v move) mayBeDoneUnseen(qos byte, stamp uint64) bool { return qos == 2 && stamp < v.silent }

func (v move) isMerged(e *entry) bool { return !e.isJob() && e.ticket.Time <= v.merged }

// isIncomplete reports whether a former owner may have messages, or may have delivered some.
func (v move) isIncomplete() bool { return v.missing != 0 || v.silent != 0 || v.doubtsRestored }

// doubtIfReoffered extends the doubt about restored entries to a new one that an earlier registration may have had. Such an entry
// arrives if the last write of the previous process has reached only the replica, whose holder then offers it. The caller has locked
// q.mu.
func (q *Queue) doubtIfReoffered(e *entry) {
	if !q.move.doubtsRestored || e.stamp >= q.move.stamp {
		return
	}
	q.move.restoredEnd = max(q.move.restoredEnd, e.seq+1)
	if h := q.backlog.blocked; h != nil {
		h.move.restoredEnd = q.move.restoredEnd
	}
}

// hasLatestState reports whether the queue has the latest state of its entries, or at least knows which ones are in doubt. Otherwise no
// job may return to its group, because another node may have completed it. The caller has locked q.mu.
func (q *Queue) hasLatestState() bool {
	return q.m.cfg.Failover.HasLatestState(q.sessionID(), q.move.isIncomplete())
}

// IsIncomplete reports whether a session waits for SetMissing.
func (m *Manager) IsIncomplete(id message.SessionID) bool {
	q := m.Get(id)
	if q == nil {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.move.isIncomplete()
}

// MayBeWithFormerOwner reports whether an earlier offer of d may have reached a queue that is not merged yet.
func (m *Manager) MayBeWithFormerOwner(at *Place, id message.SessionID, d *Delivery) bool {
	q := m.find(id, at)
	if q == nil {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return d.Stamp < q.move.missing || q.move.mayBeDoneUnseen(min(d.QoS, d.Message.QoS), d.Stamp)
}

// blockInDoubt blocks the messages in doubt for a new connection. The caller has locked q.mu.
func (q *Queue) blockInDoubt() {
	b := &q.backlog
	if b.blocked == nil && q.move.isIncomplete() {
		b.blocked = newBlocked()
	}
	if b.blocked != nil {
		b.blocked.move = q.move
		q.blockInFlight()
	}
}

// SetMissing reports that sources have been merged or given up, and unblocks the entries that none of the remaining ones can have. until
// is OpenRequest.SourcesUntil for the remaining sources, or 0 if there is none. It also ends the doubt about restored entries.
//
// The session may have been registered again since the caller has computed until. So the call lowers nothing unless isCurrent returns
// true under the queue's lock.
func (m *Manager) SetMissing(id message.SessionID, until uint64, isCurrent func() bool) {
	for _, q := range m.queuesOf(id) {
		q.setMissing(until, isCurrent)
	}
}

func (q *Queue) setMissing(until uint64, isCurrent func() bool) {
	q.lock()
	if v := &q.move; isCurrent() {
		hasChanged := until < v.missing || v.doubtsRestored
		v.missing = min(v.missing, until)
		v.doubtsRestored, v.isFetching = false, false
		v.hasSources = until != 0
		if hasChanged {
			q.reviewDoubts()
		}
	}
	hasReturned := q.returnOvertaking()
	q.mu.Unlock()
	if hasReturned {
		q.commit(func(*txn.Tx) {})
	}
	q.wakeConsumer()
	q.offerJobsBack()
}

// SetSilent lowers OpenRequest.SilentUntil, because a silent node has answered or is accounted for. SetMissing has to follow, because
// only that wakes the connection. isCurrent is explained there.
func (m *Manager) SetSilent(id message.SessionID, until uint64, isCurrent func() bool) {
	for _, q := range m.queuesOf(id) {
		q.lock()
		if until < q.move.silent && isCurrent() {
			q.move.silent = until
			q.reviewDoubts()
		}
		q.mu.Unlock()
	}
}

// CountJobsInDoubt calls count for each job that waits for SetSilent.
func (m *Manager) CountJobsInDoubt(count func(member message.SessionID, group, filter string)) {
	for key := range m.workers.Range {
		q := key.(*Queue)
		q.visitJobsInDoubt(func(g groupKey) { count(q.sessionID(), g.group, g.filter) })
	}
}

// CountHeldMessages returns the number of other QoS 2 messages that wait for a silent node, including those behind them. restored ones
// wait for the holder of this node's replica, and moved ones for a former owner. A queue finds them when its client is connected.
func (m *Manager) CountHeldMessages() (restored, moved int64) {
	for key := range m.holding.Range {
		q := key.(*Queue)
		q.mu.Lock()
		switch {
		case q.contents == nil || q.closed || q.backlog.blocked.countHeld() == 0:
			m.holding.Delete(q)
		case q.move.doubtsRestored:
			restored += int64(q.backlog.blocked.countHeld())
		default:
			moved += int64(q.backlog.blocked.countHeld())
		}
		q.mu.Unlock()
	}
	return restored, moved
}

// HasJobsInDoubt reports whether a member has such a job of a group.
func (m *Manager) HasJobsInDoubt(id message.SessionID, group, filter string) (has bool) {
	if q := m.Get(id); q != nil {
		q.visitJobsInDoubt(func(g groupKey) { has = has || g == groupKey{group, filter} })
	}
	return has
}

func (q *Queue) visitJobsInDoubt(visit func(groupKey)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.contents == nil || q.closed {
		return
	}
	for _, j := range q.jobs.stored {
		if q.move.mayBeDoneUnseen(j.qos, j.stamp) {
			visit(j.groupKey)
		}
	}
}

// SetMerged ends the doubt about the messages up to a time, because all former owners have handed over their latest versions of them.
// Jobs stay in doubt. See SetMissing for isCurrent.
func (m *Manager) SetMerged(id message.SessionID, until ticket.Time, isCurrent func() bool) {
	for _, q := range m.queuesOf(id) {
		q.lock()
		if until > q.move.merged && isCurrent() {
			q.move.merged = until
			q.reviewDoubts()
		}
		q.mu.Unlock()
	}
}

// reviewDoubts has the blocked messages judged again after a change of q.move. The caller has locked q.mu.
func (q *Queue) reviewDoubts() {
	if h := q.backlog.blocked; h != nil {
		permissions := h.permissions
		q.backlog.unblockMessages()
		h.permissions, h.move = permissions, q.move
	}
}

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
