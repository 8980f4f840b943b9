package queue

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// turns delays the packets of jobs in the window, without delaying other messages. While a job with failures is in the window, the
// client gets one job at a time, so that the next failure is charged to the right one. Several partitions may also exceed the member's
// window together. Guarded by Queue.mu.
type turns struct {
	suspects int // jobs with failures
	begun    int // jobs with turnBegun
	parked   []packetOut
	// hasChanged: a job has left the window since the packets were parked.
	hasChanged bool
}

// turn is the progress of a job on the present connection.
type turn byte

const (
	turnNone turn = iota
	turnParked
	turnBegun
)

// countSpecial counts a job or a retired entry that enters (1) or leaves (-1) the window.
func (w *inflight) countSpecial(e *entry, change int) {
	switch t := &w.turns; {
	case e.isJob():
		if e.job.Failures > 0 {
			t.suspects += change
		}
		if e.turn == turnBegun {
			t.begun--
		}
		e.turn, t.hasChanged = turnNone, t.hasChanged || change < 0
	case e.isRetired():
		if w.retired += change; e.sentHere {
			w.retiredHere += change
		}
	}
}

// withhold reports whether a packet must not be sent now. It parks the packet of a job.
func (w *inflight) withhold(o packetOut) bool {
	switch e, t := o.e, &w.turns; {
	case !e.isJob():
		return !e.sentHere && e.isRetired()
	case e.turn != turnNone:
	case t.suspects > 0 && t.begun > 0 || w.isGroupWindowFull(e):
		e.turn, t.parked = turnParked, append(t.parked, o)
		e.queued++
	default:
		e.turn = turnBegun
		t.begun++
	}
	return o.e.turn == turnParked
}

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

// unpark queues the parked packets again, before all others.
func (w *inflight) unpark() {
	t := &w.turns
	if len(t.parked) == 0 || !t.hasChanged {
		return
	}
	for i, o := range t.parked {
		o.e.turn, t.parked[i].pubrel = turnNone, o.e.state == entryReceived // the client may have answered a former connection's packet
	}
	all := slices.Concat(t.parked, w.toSend.All())
	t.parked, t.hasChanged = nil, false
	w.toSend.Clear()
	for _, o := range all {
		w.toSend.Push(o)
	}
}

// findOldestJobs returns for each group the first job that the client has to finish.
func (w *inflight) findOldestJobs() map[groupKey]*entry {
	oldest := map[groupKey]*entry{}
	for _, e := range w.entries() {
		if k := (groupKey{e.group, e.filter}); e.turn == turnBegun && (oldest[k] == nil || oldest[k].state < e.state) {
			oldest[k] = e
		}
	}
	return oldest
}

// OldestJob is the first job of a group that a connection has to finish. Values are comparable.
type OldestJob struct {
	// Loan is zero if there is no job.
	Loan ticket.ID
	att  *Attachment
}

// FindOldestJob looks at all connections of a member.
func (m *Manager) FindOldestJob(id message.SessionID, group, filter string) (oldest OldestJob) {
	for _, q := range m.queuesOf(id) {
		q.mu.Lock()
		if q.att != nil && q.inflight.turns.begun > 0 {
			if e := q.inflight.findOldestJobs()[groupKey{group, filter}]; e != nil && (oldest.att == nil || e.job.Loan.Time < oldest.Loan.Time) {
				oldest = OldestJob{e.job.Loan, q.att}
			}
		}
		q.mu.Unlock()
	}
	return oldest
}

// AckTimeout is the reason with which a Consumer is closed because a job is overdue.
const AckTimeout = packet.QuotaExceeded

// TimeOut closes the connection that has the job.
func (j OldestJob) TimeOut() { j.att.close(AckTimeout) }

// listAsBorrower includes the queue in CountJobs. q.mu is held.
func (q *Queue) listAsBorrower() {
	if !q.jobs.isListed {
		q.jobs.isListed = true
		q.m.borrowers.Store(q, nil)
	}
}

// CountJobs calls count for each job in a queue, under the lock of that queue.
func (m *Manager) CountJobs(count func(member message.SessionID, group, filter string)) {
	for key := range m.borrowers.Range {
		key.(*Queue).countJobs(count)
	}
}

func (q *Queue) countJobs(count func(member message.SessionID, group, filter string)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.contents == nil || q.closed {
		q.m.borrowers.Delete(q)
		return
	}
	for _, g := range q.jobs.stored {
		count(q.sessionID(), g.group, g.filter)
	}
	for i := range q.jobs.finished {
		count(q.sessionID(), q.jobs.finished[i].Entry.Group, q.jobs.finished[i].Entry.Filter)
	}
	for _, list := range [...][]*entry{q.inflight.byID.all(), q.backlog.blocked.listUnstored(), q.backlog.memory.All()} {
		for _, e := range list {
			if e.seq == 0 && e.isJob() {
				count(q.sessionID(), e.group, e.filter)
			}
		}
	}
}
