package queue

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// With LiveSettings.RefusesWhenFull, the limits of a queue apply before a message is accepted. The queue then keeps every message that arrives.

// fullQueues are the queues that may have reached a limit.
type fullQueues struct {
	queues sync.Map
	added  atomic.Pointer[func()]
}

func (f *fullQueues) add(q *Queue) {
	f.queues.Store(q, nil)
	if notify := f.added.Load(); notify != nil {
		(*notify)()
	}
}

// isRefusing reports whether the limits refuse publishers. A queue that is meant to keep nothing does not. The caller has locked q.mu.
func (q *Queue) isRefusing() bool {
	return q.m.cfg.Settings.RefusesWhenFull() && !q.opts.IsObserver && q.messageLimit() != 0
}

// keepsEveryArrival reports whether the limits were applied to the publisher, and the node can afford the message.
// The caller has locked q.mu.
func (q *Queue) keepsEveryArrival() bool { return q.isRefusing() && (q.stored || !q.isOverBudget()) }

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
	mayRefuse := q.isRefusing() || q.lacksDiskRoom()
	if q.closed || q.isBeingDrained() || !mayRefuse {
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

// IsFull reports whether a publisher has to be refused because of a session.
func (m *Manager) IsFull(id message.SessionID) bool {
	return slices.ContainsFunc(m.queuesOf(id), (*Queue).checkFull)
}

// WatchFull has notify called, under any lock, when ListFull may return a further session.
func (m *Manager) WatchFull(notify func()) { m.full.added.Store(&notify) }

// ListFull returns the sessions whose queues a message has filled, and that are still full.
func (m *Manager) ListFull() (list []message.SessionID) {
	for key := range m.full.queues.Range {
		if q := key.(*Queue); q.checkFull() {
			list = append(list, q.sessionID())
		} else {
			m.full.queues.Delete(key) // if it has filled again meanwhile, the next message adds it
		}
	}
	return list
}
