package queue

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// A message is early while an older one for the same session can still arrive from another node. For example, a publisher sends message
// 1 to node A, reconnects to node B, and sends message 2. If 1 is still in A's outbox when 2 reaches the queue, 2 waits before the
// window, and 1 takes its place ahead of it.
//
// Only the order depends on that wait. So the queue yields, and sends the early message, before one of its limits would drop a message.

// Upstream knows which messages can still arrive from other nodes. Its methods are called under the lock of a queue.
type Upstream interface {
	// HasGaps is false if FindAwaited returns 0 for all sessions without sources. It is cheap enough for each message.
	HasGaps() bool
	// FindAwaited returns a node for which a message has to wait, or 0. Manager.Wake follows when the older messages have arrived.
	FindAwaited(Candidate) message.NodeID
}

// Candidate is a stored message that is about to be sent.
type Candidate struct {
	Session message.SessionID
	Message *message.Message
	// Issued is the time of its ticket, and Arrived the argument of Queue.SetArrival.
	Issued, Arrived ticket.Time
	// HasSources is false if no former owner has messages of the session.
	HasSources bool
}

// earlyState says what has become of the last message that a queue has judged.
type earlyState uint8

const (
	earlyNone earlyState = iota
	// earlyWaiting: it waits, and the queue will judge it again.
	earlyWaiting
	// earlyYielded: it was sent although older ones are missing.
	earlyYielded
)

// earlyPoll is the time after which an early message is judged again, because no event announces that a node is skipped.
const earlyPoll = 250 * time.Millisecond

// SetArrival records when the session has come from another node.
func (q *Queue) SetArrival(t ticket.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.move.arrived = t
}

// Wake has a session judge its early messages again.
func (m *Manager) Wake(id message.SessionID) {
	for _, q := range m.queuesOf(id) {
		q.wakeConsumer()
	}
}

// mayLackOlder reports whether any message may have to wait. The caller has locked q.mu.
func (q *Queue) mayLackOlder() bool {
	up := q.m.cfg.Upstream
	isOrdered := q.stored && up != nil && !q.opts.LIFO
	return isOrdered && (q.move.hasSources || up.HasGaps())
}

// mayOvertake reports whether an older message than e can still arrive. It is false for a job, because its group keeps the order. The
// caller has locked q.mu, and has checked mayLackOlder.
func (q *Queue) mayOvertake(e *entry) bool {
	if e.seq == 0 || e.isJob() {
		return false
	}
	awaited := q.m.cfg.Upstream.FindAwaited(Candidate{
		Session: q.sessionID(), Message: e.msg, Issued: e.ticket.Time, Arrived: q.move.arrived, HasSources: q.move.hasSources,
	})
	if awaited != 0 && q.m.cfg.Tracer != nil {
		q.m.cfg.Tracer.OnEarly(q.sessionID(), awaited)
	}
	return awaited != 0
}

// waitIfEarly reports whether the next message must not enter the window yet. The caller has locked q.mu.
func (q *Queue) waitIfEarly(e *entry) bool {
	switch v := &q.move; {
	case !q.mayLackOlder() || !q.mayOvertake(e):
		if v.early == earlyYielded {
			v.early = earlyNone
		}
		return false
	case v.early == earlyYielded:
		return false
	case q.isHalfFull():
		v.early = earlyYielded
		q.m.yields.Count(metrics.DisorderQueueFull)
		return false
	case v.early == earlyNone:
		v.early = earlyWaiting
		q.m.cfg.Txns.AfterFunc(earlyPoll, q.onEarlyPoll)
	}
	return true
}

func (q *Queue) onEarlyPoll() {
	q.mu.Lock()
	if q.move.early == earlyWaiting {
		q.move.early = earlyNone
	}
	q.mu.Unlock()
	q.wakeConsumer()
}

// isAwaited reports whether a new entry is older than one in memory that has to wait. The caller has locked q.mu.
func (q *Queue) isAwaited(e *entry) bool {
	return q.mayLackOlder() && !e.isJob() && slices.ContainsFunc(q.backlog.memory.All(), func(newer *entry) bool {
		return newer.seq > e.seq && q.mayOvertake(newer)
	})
}

// isHalfFull reports whether the waiting messages use half of a limit that would drop some of them. The caller has locked q.mu.
func (q *Queue) isHalfFull() bool {
	if limit := q.onlineLimit(); limit >= 0 && q.countUnblocked() >= limit/2 {
		return true
	}
	o, memory := q.opts, &q.backlog.memory
	hasUnstored := memory.Len() > 0 && memory.Back().seq == 0 // the limits of the memory drop only QoS 0
	hasMany := o.MaxOnline >= 0 && memory.Len() >= o.MaxOnline/2
	isLarge := o.MaxOnlineBytes > 0 && int64(memory.bytes) >= o.MaxOnlineBytes/2
	isShort := hasMany || isLarge || q.isOverBudget()
	return hasUnstored && isShort
}
