package queue

import (
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// move is the state of a queue whose session comes from another node, or leaves for one. Guarded by Queue.mu.
type move struct {
	stamp   uint64 // see OpenRequest.Stamp
	token   uint64 // see Page.Token; 0 unless the queue is being exported
	missing uint64 // see SetMissing
	silent  uint64 // see SetSilent
	// merged and arrived are set by SetMerged and SetArrival.
	merged, arrived ticket.Time
	// restoredEnd is above the sequence numbers that a previous process has stored.
	restoredEnd uint64
	// doubtsRestored is OpenRequest.MayHaveSources.
	doubtsRestored bool
	// isFetching: the former owners are being asked for the first time.
	isFetching bool
	// hasSources is Candidate.HasSources.
	hasSources bool
	early      earlyState
}

// isInDoubt reports whether a message must wait, because a former owner that has not answered may have delivered it. A job
// waits at any QoS, because both nodes would count it, and a merge would not recognize it after a return to its group.
func (v move) isInDoubt(e *entry) bool {
	mustNotRepeat := e.qos == 2 || e.isJob()
	mayBeOnSource := e.seq != 0 && e.stamp < v.missing && !v.isMerged(e)
	return mustNotRepeat && mayBeOnSource || v.awaitsSilentNode(e)
}

// awaitsSilentNode is isInDoubt if only a node that is not accounted for knows the outcome. That doubt can last for days.
func (v move) awaitsSilentNode(e *entry) bool {
	mustNotRepeat := e.qos == 2 || e.isJob()
	isExposed := mustNotRepeat && v.doubtsRestored && e.seq < v.restoredEnd
	mayBeDelivered := v.mayBeDoneUnseen(e.qos, e.stamp) && !v.isMerged(e)
	return e.seq != 0 && (isExposed || mayBeDelivered)
}

// mayBeDoneUnseen reports whether a message must not arrive twice, and was with a former owner that may have continued after its replica.
func (v move) mayBeDoneUnseen(qos byte, stamp uint64) bool { return qos == 2 && stamp < v.silent }

func (v move) isMerged(e *entry) bool { return !e.isJob() && e.ticket.Time <= v.merged }

// isIncomplete reports whether a former owner may have messages, or may have delivered some.
func (v move) isIncomplete() bool { return v.missing != 0 || v.silent != 0 || v.doubtsRestored }

// doubtIfReoffered treats an entry like a restored one if an earlier registration may have had it. The holder of the second copy
// offers such entries if the last write of the previous process has reached only the copy. The caller has locked q.mu.
func (q *Queue) doubtIfReoffered(e *entry) {
	if !q.move.doubtsRestored || e.stamp >= q.move.stamp {
		return
	}
	q.move.restoredEnd = max(q.move.restoredEnd, e.seq+1)
	if h := q.backlog.blocked; h != nil {
		h.move.restoredEnd = q.move.restoredEnd
	}
}

// hasLatestState reports whether the queue has the latest state of its entries, or knows which ones are in doubt.
// The caller has locked q.mu.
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

// SetMissing unblocks the messages in doubt that no missing former owner can have. until is OpenRequest.SourcesUntil for these
// owners. The call has no effect unless isCurrent returns true under the queue's lock.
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

// SetSilent lowers OpenRequest.SilentUntil. SetMissing has to follow, and isCurrent is explained there.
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
