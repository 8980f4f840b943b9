package queue

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// A queue cannot refuse a message that has arrived, because its publisher may have the acknowledgement already. So a full queue tells
// the router beforehand, which makes publishers wait or refuses them. The queue keeps every readable message that still arrives. It is
// full in this sense when the disk or the memory has no room, and with LiveSettings.RefusesWhenFull also at the limits that the user has
// set.

// Room says whether a queue has room for a message. The router decides what that means for the publisher.
type Room byte

// The values of Room.
const (
	// HasRoom lets the publisher continue.
	HasRoom Room = iota
	// Behind means that a clean session has no room. Its publishers wait for a short time, and are never refused.
	Behind
	// Full means that a durable session has no room. Its publishers wait, and may be refused.
	Full
)

// fullQueues are the queues that may have no room. A queue adds itself when a message fills it, and ReviewFull removes it. While there
// is none, the router need not ask each receiver for its room; see MayHaveFull.
type fullQueues struct {
	// queues has the queues as its keys, and count is their number.
	queues sync.Map

	count atomic.Int64
	// added is the function from WatchFull, or nil.
	added atomic.Pointer[func()]
}

func (f *fullQueues) add(q *Queue) {
	if _, isKnown := f.queues.LoadOrStore(q, nil); isKnown {
		return
	}
	f.count.Add(1)
	if notify := f.added.Load(); notify != nil {
		(*notify)()
	}
}

func (f *fullQueues) remove(q *Queue) {
	if _, wasKnown := f.queues.LoadAndDelete(q); wasKnown {
		f.count.Add(-1)
	}
}

// mustKeep reports whether the broker has acknowledged a message, and has to deliver it with a QoS above 0. The caller has locked q.mu.
func (q *Queue) mustKeep(m *message.Message, qos byte) bool {
	return qos > 0 && m.QoS > 0 && !q.opts.IsObserver
}

// isRefusing reports whether the limits refuse publishers. A queue that is meant to keep nothing does not. The caller has locked q.mu.
func (q *Queue) isRefusing() bool {
	return q.m.cfg.Settings.RefusesWhenFull() && !q.opts.IsObserver && q.messageLimit() != 0
}

// isAtLimit reports whether the queue would be full with some more messages.
func (in *arrival) isAtLimit(more int) bool {
	switch q := in.q; {
	case q.messageLimit() >= 0 && q.countUnblocked()+more >= q.messageLimit():
		return true
	case !q.stored:
		return q.isMemoryFull()
	default:
		return q.att == nil && q.opts.MaxOfflineBytes > 0 && in.checkDiskLimit()
	}
}

// admitBeyondLimits accounts for a message that enters the queue whatever its limits are, and announces the queue if it is now full.
func (in *arrival) admitBeyondLimits() {
	q := in.q
	if in.isAtLimit(1) {
		q.m.full.add(q)
	}
	if q.att == nil && q.opts.MaxOfflineBytes > 0 {
		q.backlog.diskBytes += int64(in.d.Message.Size())
	}
}

// checkRoom also has a full queue searched for denied messages.
func (q *Queue) checkRoom() Room {
	q.lock()
	defer q.mu.Unlock()
	q.updateOfflineLimits()
	switch {
	case q.closed || q.isBeingDrained():
		return HasRoom
	case !q.stored && q.checkBehind():
		return Behind
	case q.stored && q.checkFull():
		return Full
	}
	return HasRoom
}

// checkFull is checkRoom for a stored queue. The caller has locked q.mu.
func (q *Queue) checkFull() bool {
	if !q.isRefusing() && !q.lacksDiskRoom() {
		return false
	}
	in, memory := arrival{q: q, qos: 1}, &q.backlog.memory
	mayExceed := in.dropExpired()
	withoutQoS := memory.Len() - memory.withQoS.messages
	isFull := q.isRefusing() && !mayExceed && in.isAtLimit(-withoutQoS)
	if isFull {
		q.requestEviction()
	}
	return isFull || in.refusesForDisk()
}

// mayRead is false if it is known that the client would not get a message of its own subscriptions. The caller has locked q.mu.
func (q *Queue) mayRead(topic string) bool {
	if q.hasOfflineRules() {
		return q.m.MayReadByRules(q.sessionID(), topic)
	}
	return !q.backlog.blocked.isForbidden(topic, "", "") && !q.isWithheld(Subject{Topic: topic})
}

// MayReadByRules is false if the rules forbid a topic to the last user of a session, on whichever node that is.
func (m *Manager) MayReadByRules(id message.SessionID, topic string) bool {
	rules := m.cfg.OfflineRules
	if rules == nil {
		return true
	}
	if rules.IsDenied(id, topic) || rules.IsWithheld(id, topic) {
		return false
	}
	limits := rules.FindLimits(id)
	return limits == nil || !limits.Forbids(topic)
}

// MayHaveFull is false if all sessions have room. It is cheap enough for each message.
func (m *Manager) MayHaveFull() bool {
	return m.full.count.Load() > 0 || m.cfg.Disk.IsShort() || m.cfg.Settings.RefusesWhenFull()
}

// FindRoom returns the room of a session for a topic. A queue has room for all that its client may not read.
func (m *Manager) FindRoom(id message.SessionID, topic string) Room {
	for _, q := range m.queuesOf(id) {
		room := q.checkRoom()
		if room == HasRoom {
			continue
		}
		q.lock()
		mayRead := q.mayRead(topic)
		q.mu.Unlock()
		if mayRead {
			return room
		}
	}
	return HasRoom
}

// WatchFull has notify called, under any lock, when ReviewFull may return a further session.
func (m *Manager) WatchFull(notify func()) { m.full.added.Store(&notify) }

// ReviewFull returns the sessions whose queues a message has filled, and that still have no room. It ends the clean sessions among them
// that will not make room.
func (m *Manager) ReviewFull() (list []message.SessionID) {
	for key := range m.full.queues.Range {
		q := key.(*Queue)
		if q.isHopeless() {
			q.endSlowSession()
		}
		if q.checkRoom() == HasRoom {
			m.full.remove(q) // if it has filled again meanwhile, the next message adds it
		} else {
			list = append(list, q.sessionID())
		}
	}
	return list
}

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
