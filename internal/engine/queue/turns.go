package queue

import (
	"cmp"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// turns delays the packets of jobs that are in the window, without delaying other messages. Such a packet is parked for one of these
// reasons:
//
//   - The job has failed, and the time for its next attempt has not come. It is bound to this member, so it cannot wait in its group.
//   - The member has as many jobs of the group as its window allows, or an earlier job of the group is parked.
//   - The job is a suspect, and others are not finished. Or another job is a suspect, and has to be alone.
//
// Parked packets are not checked one by one. After any change, unpark puts all of them back into inflight.toSend, and withhold parks
// those again that still have to wait. Guarded by Queue.mu.
type turns struct {
	// begun is the number of entries with turnBegun.
	begun int
	// parked has the packets that wait, in the order in which they are to be sent.
	parked []packetOut

	isolation isolation
	// hasChanged says that a parked packet may be able to continue, for example because a job has left the window or a pause has ended.
	hasChanged bool
	// due is the earliest time for which a parked job waits, and timerDue the time for which dueTimer is set. Zero means none.
	due, timerDue ticket.Time
	dueTimer      *time.Timer
}

// turn is the progress of a job on the present connection.
type turn byte

const (
	// turnNone: no packet of the job has been sent or parked on this connection.
	turnNone turn = iota
	// turnParked: its first packet is in turns.parked.
	turnParked
	// turnBegun: the client has been sent a packet of the job. Further ones are never parked.
	turnBegun
)

// countSpecial counts a job or a retired entry that enters (1) or leaves (-1) the window.
func (w *inflight) countSpecial(e *entry, change int) {
	switch t := &w.turns; {
	case e.isJob():
		if e.turn == turnBegun {
			t.begun--
			t.isolation = isolationNone
		}
		e.turn, t.hasChanged = turnNone, t.hasChanged || change < 0
	case e.isRetired():
		w.retired += change
		if e.sentHere {
			w.retiredHere += change
		}
	}
}

// withhold reports whether a packet must not be sent now. It parks the packet of a job. now is in Unix milliseconds.
func (w *inflight) withhold(o packetOut, now int64) (mustWait bool) {
	switch e, t := o.e, &w.turns; {
	case !e.isJob():
		return !e.sentHere && e.isRetired()
	case e.turn != turnNone:
	case !o.pubrel && int64(e.job.Due)/1000 > now:
		t.due = min(cmp.Or(t.due, e.job.Due), e.job.Due)
		t.park(o)
	case t.isolation != isolationNone || w.isGroupWindowFull(e):
		t.park(o)
	case e.isSuspect() && t.begun > 0:
		t.isolation = isolationAwaited
		t.park(o)
	default:
		e.turn = turnBegun
		t.begun++
		if e.isSuspect() {
			t.isolation = isolationActive
		}
	}
	return o.e.turn == turnParked
}

func (t *turns) park(o packetOut) {
	t.parked = append(t.parked, o)
	o.e.turn = turnParked
	o.e.queued++
	o.e.beginWait()
}

// startDueTimer has the parked packets looked at again when their pause has ended. The caller has locked q.mu.
func (a *Attachment) startDueTimer() {
	q := a.q
	t := &q.inflight.turns
	if t.due == t.timerDue {
		return
	}
	if q.m.clock().WasSetBack() && q.m.groups != nil {
		q.correctDueTimes()
	}
	t.timerDue = t.due
	t.stopDueTimer()
	var timer *time.Timer
	timer = q.m.cfg.Txns.AfterFunc(q.m.clock().Until(time.UnixMicro(int64(t.due))), func() {
		q.mu.Lock()
		if q.att == a && q.inflight.turns.dueTimer == timer {
			t := &q.inflight.turns
			t.hasChanged = true
			t.due, t.timerDue = 0, 0
		}
		q.mu.Unlock()
		a.wake()
	})
	t.dueTimer = timer
}

func (t *turns) stopDueTimer() {
	if t.dueTimer != nil {
		t.dueTimer.Stop()
	}
}

// correctDueTimes keeps the parked jobs from waiting for the time by which the clock has been set back. The caller has locked q.mu.
func (q *Queue) correctDueTimes() {
	t := &q.inflight.turns
	for _, o := range t.parked {
		due := CorrectDue(q.m.clock(), &o.e.job, q.m.groups.FindDeclaration(new(o.e.asStored())))
		if due != o.e.job.Due {
			o.e.job.Due, t.due = due, min(t.due, max(due, 1)) // zero would mean that no job waits
		}
	}
}

// isGroupWindowFull reports whether a job has to wait for other jobs of its group. Job.Window limits the number of those that have
// begun, unless it is 0.
func (w *inflight) isGroupWindowFull(e *entry) bool {
	if slices.ContainsFunc(w.turns.parked, func(o packetOut) bool { return o.e.group == e.group && o.e.filter == e.filter }) {
		return true // it must not overtake them
	}
	room := int(e.job.Window)
	if room == 0 || w.turns.begun < room {
		return false
	}
	for _, other := range w.byID.all() {
		if other.turn == turnBegun && other.group == e.group && other.filter == e.filter {
			room--
		}
	}
	return room <= 0
}

// WidenWindow applies a member's window to the jobs of a group that have arrived while it was smaller.
func (m *Manager) WidenWindow(tx *txn.Tx, id message.SessionID, group, filter string, size uint16) {
	for _, q := range m.queuesOf(id) {
		q.widenWindow(tx, groupKey{group, filter}, size)
	}
}

func (q *Queue) widenWindow(tx *txn.Tx, g groupKey, size uint16) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.att == nil {
		return
	}
	for _, e := range q.inflight.byID.all() {
		if e.job.Window != 0 && (groupKey{e.group, e.filter}) == g {
			e.job.Window = max(e.job.Window, size)
		}
	}
	q.inflight.turns.hasChanged = true
	tx.Wake(q.att.consumer)
}

// unpark queues the parked packets again, before all others.
func (w *inflight) unpark() {
	t := &w.turns
	if len(t.parked) == 0 || !t.hasChanged {
		return
	}
	for i, o := range t.parked {
		o.e.endTurnWait()
		o.e.turn, t.parked[i].pubrel = turnNone, o.e.state == entryReceived // the client may have answered a former connection's packet
	}
	all := slices.Concat(t.parked, w.toSend.All())
	t.parked, t.hasChanged = nil, false
	if t.isolation == isolationAwaited { // the suspect may have left
		t.isolation = isolationNone
	}
	w.toSend.Clear()
	for _, o := range all {
		w.toSend.Push(o)
	}
}

// listAsWorker includes the queue in CountJobs. The caller has locked q.mu.
func (q *Queue) listAsWorker() {
	if !q.jobs.isListed {
		q.jobs.isListed = true
		q.m.workers.Store(q, nil)
	}
}

// CountJobs calls count for each job in a queue, under the lock of that queue.
func (m *Manager) CountJobs(count func(member message.SessionID, group, filter string, isUncounted bool)) {
	for key := range m.workers.Range {
		key.(*Queue).countJobs(count)
	}
}

func (q *Queue) countJobs(count func(member message.SessionID, group, filter string, isUncounted bool)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.contents == nil || q.closed {
		q.m.workers.Delete(q)
		return
	}
	for _, g := range q.jobs.stored {
		count(q.sessionID(), g.group, g.filter, g.isUncounted)
	}
	for i := range q.jobs.finished {
		e := &q.jobs.finished[i].Entry
		count(q.sessionID(), e.Group, e.Filter, e.Job.IsUncounted)
	}
	for _, list := range [...][]*entry{q.inflight.byID.all(), q.backlog.blocked.listUnstored(), q.backlog.memory.All()} {
		for _, e := range list {
			if e.seq == 0 && e.isJob() {
				count(q.sessionID(), e.group, e.filter, e.job.IsUncounted)
			}
		}
	}
}
