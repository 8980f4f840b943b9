package queue

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// A full queue refuses publishers before their messages are accepted, and then keeps every message that still arrives. It does so when
// the disk or the memory has no room, and with LiveSettings.RefusesWhenFull also at the limits that the user has set.

// fullQueues are the queues that may have to refuse publishers.
type fullQueues struct {
	queues sync.Map
	count  atomic.Int64
	added  atomic.Pointer[func()]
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

func (in *arrival) admitBeyondLimits() {
	q := in.q
	if in.isAtLimit(1) {
		q.m.full.add(q)
	}
	if q.att == nil && q.opts.MaxOfflineBytes > 0 {
		q.backlog.diskBytes += int64(in.d.Message.Size())
	}
}

// checkFull reports whether the queue refuses publishers, and then has it searched for denied messages.
func (q *Queue) checkFull() bool {
	q.lock()
	defer q.mu.Unlock()
	q.updateOfflineLimits()
	switch {
	case q.closed || q.isBeingDrained():
		return false
	case q.lacksMemory():
		return true
	case !q.isRefusing() && !q.lacksDiskRoom():
		return false
	}
	in := arrival{q: q, qos: 1}
	mayExceed := in.dropExpired()
	isFull := q.isRefusing() && !mayExceed && in.isAtLimit(0)
	if isFull {
		q.requestEviction()
	}
	return isFull || in.refusesForDisk()
}

// MayHaveFull is false if IsFull is false for all sessions. It is cheap enough for each message.
func (m *Manager) MayHaveFull() bool {
	return m.full.count.Load() > 0 || m.cfg.Disk.IsShort() || m.cfg.Settings.RefusesWhenFull()
}

// IsFull reports whether a publisher has to be refused because of a session.
func (m *Manager) IsFull(id message.SessionID) bool {
	return slices.ContainsFunc(m.queuesOf(id), (*Queue).checkFull)
}

// WatchFull has notify called, under any lock, when ReviewFull may return a further session.
func (m *Manager) WatchFull(notify func()) { m.full.added.Store(&notify) }

// ReviewFull returns the sessions whose queues a message has filled, and that are still full. It disconnects the clients among them
// that will not make room.
func (m *Manager) ReviewFull() (list []message.SessionID) {
	for key := range m.full.queues.Range {
		if q := key.(*Queue); q.checkFull() {
			list = append(list, q.sessionID())
			q.disconnectIfStalled()
		} else {
			m.full.remove(q) // if it has filled again meanwhile, the next message adds it
		}
	}
	return list
}
