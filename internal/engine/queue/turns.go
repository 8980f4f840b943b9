package queue

import (
	"cmp"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// Capacity describes a session as a member of one group.
type Capacity struct {
	// Limit is the client's limit for messages in flight. It is 0 if the client cannot receive jobs at present.
	Limit int
	// LimitSource says who has chosen it. GroupWindow is the last size that ApplyGroupWindow has set for the group.
	LimitSource LimitSource
	GroupWindow int
	// MaxBytes limits their size; 0 means no limit.
	MaxBytes int64
	// Waiting and InFlight count all messages of the session.
	Waiting, InFlight int
	// Hidden counts those that they leave out: blocked messages, and jobs whose end is not reported yet.
	Hidden int
	// IsPublishing: see Attachment.SetPublishing.
	IsPublishing bool
	// Parallel is 0 unless the member has called Attachment.AllowPrefetch.
	Parallel int
}

// Capacity describes a member of a group.
func (m *Manager) Capacity(at *Place, id message.SessionID, group, filter string) (c Capacity) {
	if own := m.find(id, at); own != nil {
		c.addQueue(own, group, filter)
		for _, q := range own.shared.Load().connQueues() {
			c.addQueue(q, group, filter)
		}
	}
	return c
}

func (c *Capacity) addQueue(q *Queue, group, filter string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := q.readLengths()
	c.Waiting, c.InFlight = c.Waiting+n.waiting, c.InFlight+n.inflight
	if q.contents != nil {
		c.Hidden += q.backlog.blocked.len() + len(q.jobs.finished)
	}
	if q.isReceiving() && !q.att.defersJobs && !q.att.isDrained && !q.backlog.blocked.isGroupForbidden(group, filter) {
		c.Limit, c.MaxBytes = c.Limit+cmp.Or(q.inflight.findLimit(), idsPerHalf)-q.inflight.retiredHere, q.inflight.maxBytes
		c.Waiting += len(q.inflight.turns.parked) - q.backlog.blocked.len()
		c.IsPublishing = c.IsPublishing || q.att.isPublishing
		c.Parallel += q.att.parallel
		c.LimitSource, c.GroupWindow = q.opts.LimitSource, q.att.groupWindows[groupKey{group, filter}]
	}
}

// DeferJobs stops or resumes the dispatch of jobs to the connection. A new member must get its SUBACK before a backlog, because some
// libraries acknowledge and discard messages for which they have no handler yet.
func (a *Attachment) DeferJobs(on bool) {
	a.q.mu.Lock()
	a.defersJobs = on
	a.q.mu.Unlock()
	a.q.reportCapacity()
}

// SetPublishing says whether a PUBLISH of the connection waits for a full destination. Meanwhile it gets no further jobs, so the
// back-pressure reaches its groups. Its jobs do not time out either, because it may acknowledge them only after that PUBLISH.
func (a *Attachment) SetPublishing(on bool) {
	a.q.mu.Lock()
	hasChanged := a.isPublishing != on
	a.isPublishing = on
	a.q.mu.Unlock()
	if hasChanged {
		a.q.reportCapacity()
	}
}

// HasUnfinishedJobs reports whether the connection has been sent a job that it has not finished.
func (a *Attachment) HasUnfinishedJobs() bool {
	a.q.mu.Lock()
	defer a.q.mu.Unlock()
	return a.q.att == a && a.q.inflight.turns.begun > 0
}

func (q *Queue) isReceiving() bool { return q.att != nil && q.att.isSending() }

func (q *Queue) reportCapacity() {
	if groups := q.m.groups; groups != nil {
		groups.OnCapacityChanged(q.sessionID())
	}
}

// ApplyGroupWindow raises a default limit to the sum of the fixed windows of a member's groups, until its connection ends. size is 0
// for a group without one.
func (m *Manager) ApplyGroupWindow(tx *txn.Tx, id message.SessionID, group, filter string, size int) {
	for _, q := range m.queuesOf(id) {
		q.applyGroupWindow(tx, groupKey{group, filter}, size)
	}
}

func (q *Queue) applyGroupWindow(tx *txn.Tx, g groupKey, size int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	a := q.att
	if a == nil || q.opts.LimitSource != LimitDefault {
		return
	}
	if a.groupWindows == nil {
		a.groupWindows = map[groupKey]int{}
	}
	a.groupWindows[g] = size
	sum := 0
	for _, each := range a.groupWindows {
		sum += each
	}
	q.inflight.maxMessages = min(max(q.opts.MaxInflight, sum), idsPerHalf)
	tx.Wake(a.consumer)
}

// turns delays the packets of jobs that are in the window, without delaying other messages. Such a packet is parked for one of these
// reasons:
//
//   - The job has failed, and the time for its next attempt has not come. It is bound to this member, so it cannot wait in its group.
//   - The member has as many jobs of the group as its window allows, or an earlier job of the group is parked.
//   - The job is a suspect, and others are not finished. Or another job is a suspect, and has to be alone.
//
// Parked packets are not checked one by one. After any change, unpark puts all of them back into inflight.toSend, and holdBack parks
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

// holdBack reports whether a packet must not be sent now. It parks the packet of a job. now is in Unix milliseconds.
func (w *inflight) holdBack(o packetOut, now int64) (mustWait bool) {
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
