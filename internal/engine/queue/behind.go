package queue

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// A clean session has no disk, and never refuses a message. While its memory is full, it is behind, and its publishers wait for a short
// time. If that does not help, the client is disconnected. Unlike a dropped message, that is a loss which the client notices.

// maxBehind is how long a client that is behind may make no room. It is shorter than the time for which the router lets publishers wait.
const maxBehind = 3 * time.Second

// TooSlow is the reason with which a Consumer is closed because it has fallen too far behind.
const TooSlow = packet.ServerBusy

// lag is a period in which a queue has been behind without a break.
type lag struct{ since, lastArrival monotonic.Instant }

// isBehind reports whether a clean session is at a limit that makes its publishers wait. QoS 0 messages do not count, because they can
// be dropped. The caller has locked q.mu.
func (q *Queue) isBehind() bool {
	waiting := q.backlog.memory.withQoS
	if q.stored || q.opts.IsObserver || waiting.messages < 2 { // one message may have any size
		return false
	}
	if limit := q.m.maxBacklogBytes.Load(); limit > 0 && int64(waiting.bytes) >= limit {
		return true
	}
	if limit := q.opts.MaxOnlineBytes; limit > 0 && q.countLagBytes() >= limit {
		return q.opts.HasAutoOnlineBytes || q.isRefusing()
	}
	limit := q.onlineLimit()
	return limit > 0 && waiting.messages >= limit && q.isRefusing()
}

// countLagBytes counts at most half of the limit for the window, which may have one huge message. The caller has locked q.mu.
func (q *Queue) countLagBytes() int64 {
	return int64(q.backlog.memory.withQoS.bytes) + min(int64(q.inflight.bytes), q.opts.MaxOnlineBytes/2)
}

// recordLag follows the arrival of a message with a QoS above 0. The caller has locked q.mu.
func (q *Queue) recordLag() {
	if q.att == nil || !q.isBehind() {
		return
	}
	now := monotonic.Now()
	if q.att.lag == nil {
		q.att.lag = &lag{since: now}
	}
	q.att.lag.lastArrival = now
	q.m.full.add(q)
}

// checkBehind is isBehind, and ends the lag of a client that has made room. The caller has locked q.mu.
func (q *Queue) checkBehind() bool {
	isBehind := q.att != nil && q.isBehind()
	if !isBehind && q.att != nil {
		q.att.lag = nil
	}
	return isBehind
}

// isHopeless reports whether a client that is behind has to be disconnected. That is so if it has acknowledged nothing for maxBehind, if
// messages have kept arriving for that long without it making room, or if its backlog is twice the limit. A client that is slow but gets
// no further messages harms nobody, and stays.
func (q *Queue) isHopeless() bool {
	q.lock()
	defer q.mu.Unlock()
	if !q.checkBehind() {
		return false
	}
	w, waiting, now := &q.inflight, &q.backlog.memory, monotonic.Now()
	if w.activeAt == 0 {
		w.activeAt = now
	}
	lag, limit := q.att.lag, q.opts.MaxOnlineBytes
	isSilent := now.Sub(w.activeAt) >= maxBehind
	isOutpaced := lag != nil && lag.lastArrival.Sub(lag.since) >= maxBehind
	isOverrun := limit > 0 && q.countLagBytes()-int64(waiting.Back().size) >= 2*limit
	return isSilent || isOutpaced || isOverrun
}

// endSlowSession does not wait for the end of the connection, so that the memory is free at once.
func (q *Queue) endSlowSession() {
	if q.endSessionIf(func() bool { return !q.stored && q.att != nil }, TooSlow, endDeleted) {
		q.m.tooSlow.Inc()
	}
}

// EndReader ends a clean session whose messages another node has had to drop. It must be called outside of a transaction.
func (m *Manager) EndReader(id message.SessionID) {
	if q := m.Get(id); q != nil {
		q.endSlowSession()
	}
}
