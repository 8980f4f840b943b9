package queue

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// A clean session has no disk, so its publishers wait while its memory is full. If waiting does not help, the client is disconnected.
// Unlike a dropped message, that is a loss which the client notices.

// stallTimeout is how long a client with a full queue may acknowledge nothing. Its publishers lose nothing by waiting, so the time is
// longer than a usual pause of a program or a network.
const stallTimeout = 30 * time.Second

// TooSlow is the reason with which a Consumer is closed because its queue has no room.
const TooSlow = packet.ServerBusy

// lacksMemory reports whether a clean session is at a limit of its memory that the user has not set. The caller has locked q.mu.
func (q *Queue) lacksMemory() bool {
	if q.stored || q.opts.IsObserver {
		return false
	}
	return q.isOverBudget() || q.opts.HasAutoOnlineBytes && q.isAtOnlineBytes()
}

// disconnectIfStalled also closes a connection whose queue has grown far beyond its limit. The messages that other nodes have kept during
// a network cut are acknowledged, so no publisher waits for them.
func (q *Queue) disconnectIfStalled() {
	q.lock()
	a, w, now := q.att, &q.inflight, monotonic.Now()
	if w.activeAt == 0 {
		w.activeAt = now
	}
	limit, waiting := q.opts.MaxOnlineBytes, &q.backlog.memory
	// The last message may have any size.
	isOverrun := limit > 0 && waiting.Len() > 0 && int64(waiting.bytes)-int64(waiting.Back().size) >= 2*limit
	isOverrun = isOverrun && !q.stored
	isStalled := q.lacksMemory() && now.Sub(w.activeAt) >= stallTimeout
	q.mu.Unlock()
	if isOverrun || isStalled {
		a.disconnectSlow()
	}
}

// disconnectSlow closes the connection, if there is one, and counts that once.
func (a *Attachment) disconnectSlow() {
	if a != nil && !a.isTooSlow.Swap(true) {
		a.q.m.tooSlow.Inc()
		a.close(TooSlow)
	}
}
