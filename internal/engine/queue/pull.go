package queue

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// Pull appends up to limit packets to dst, in the order in which they have to be
// written, and marks them as sent. It must be called by one goroutine at a
// time. When it ends early because the messages are large, it wakes the consumer.
func (a *Attachment) Pull(dst []Out, limit int) []Out {
	dst, _ = a.pull(dst, limit, true)
	return dst
}

// TryPull is Pull for a goroutine that must not wait for the disk. If isComplete is false, Pull has to follow.
func (a *Attachment) TryPull(dst []Out, limit int) (packets []Out, isComplete bool) {
	return a.pull(dst, limit, false)
}

func (a *Attachment) pull(dst []Out, limit int, mayRead bool) (packets []Out, isComplete bool) {
	q := a.q
	p := pull{packets: dst, limit: limit}
	for {
		now := time.Now()
		p.now, p.instant = now.UnixMilli(), monotonic.Of(now)
		q.mu.Lock()
		if q.att != a {
			q.mu.Unlock()
			return p.packets, true
		}
		isStopping := q.m.isStopping.Load()
		if isStopping {
			q.inflight.sendPubrels(&p)
		} else {
			q.inflight.sendQueued(&p)
			q.sendWaiting(&p)
		}
		if p.publishes > 0 {
			q.m.messagesOut.Add(p.publishes)
			p.publishes = 0
		}
		if q.inflight.timesHeavy > 0 {
			q.m.heavyWindows.Add(int(q.inflight.timesHeavy))
			q.inflight.timesHeavy = 0
		}
		q.startRetryTimer()
		q.spare.release()
		read := !isStopping && !p.isFull() && q.backlog.memory.Len() == 0 && q.backlog.hasUnread() && (q.inflight.hasRoom() || q.inflight.canPreassign())
		hasPending := q.hasPendingChanges()
		q.mu.Unlock()
		if hasPending {
			q.commitPending()
		}
		if p.bytes >= pullBytes {
			a.consumer.Wake()
		}
		if !read || !mayRead || !q.readPage(a) {
			return p.packets, !read || mayRead
		}
	}
}

// sendWaiting moves waiting messages into the window while there is room, and adds their packets to p. A PUBLISH of QoS 2
// waits until its packet identifier is stored, because the client must never see the message under two identifiers.
// q.mu is held.
func (q *Queue) sendWaiting(p *pull) {
	for !p.isFull() {
		b := &q.backlog
		if b.memory.Len() == 0 {
			break
		}
		e := b.order.next(&b.memory)
		expired := e.msg.Expired(p.now)
		if e.qos > 0 && !expired && (q.inflight.toSend.Len() > p.limit || !q.inflight.reserveSlot(e)) {
			break
		}
		b.order.popNext(&b.memory)
		switch {
		case expired:
			q.m.expired.Inc()
			q.discardEntry(e, loss.Expired)
		case e.qos == 0:
			q.inflight.sendPacket(packetOut{e: e}, p)
			q.finishJob(e, JobCompleted)
			q.freeEntry(e)
		default:
			q.inflight.assignID(e)
			if e.seq != 0 {
				e.ready = e.qos < 2
				q.updateStored(e)
			}
			q.inflight.sendPublish(e, p)
		}
	}
}

// startRetryTimer starts the timer for packets that are not acknowledged on the open
// connection. q.mu is held.
func (q *Queue) startRetryTimer() {
	if q.opts.RetryInterval <= 0 || q.inflight.len() == 0 || q.retryTimer != nil {
		return
	}
	a := q.att
	q.retryTimer = time.AfterFunc(q.opts.RetryInterval, func() { q.resendUnacknowledged(a) })
}

// resendUnacknowledged sends packets again that were not acknowledged within RetryInterval.
func (q *Queue) resendUnacknowledged(a *Attachment) {
	q.lock()
	q.retryTimer = nil
	if q.att != a || q.closed {
		q.mu.Unlock()
		return
	}
	q.inflight.resendOlder(monotonic.Of(time.Now().Add(-q.opts.RetryInterval)))
	q.startRetryTimer()
	q.mu.Unlock()
	a.consumer.Wake()
}
