package queue

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Pull appends up to limit packets to dst, in the order in which they have to be
// written, and marks them as sent. It must be called by one goroutine at a
// time. When it ends early because the messages are large, it wakes the consumer.
func (a *Attachment) Pull(dst []Out, limit int) []Out {
	q := a.q
	p := pull{packets: dst, limit: limit}
	for {
		now := time.Now()
		p.now, p.instant = now.UnixMilli(), monotonic.Of(now)
		q.mu.Lock()
		if q.att != a {
			q.mu.Unlock()
			return p.packets
		}
		q.inflight.sendQueued(&p)
		unsaved := q.sendWaiting(&p)
		if p.publishes > 0 {
			q.m.messagesOut.Add(p.publishes)
			p.publishes = 0
		}
		if q.inflight.timesHeavy > 0 {
			q.m.heavyWindows.Add(q.inflight.timesHeavy)
			q.inflight.timesHeavy = 0
		}
		q.startRetryTimer()
		q.spare.release()
		read := !p.isFull() && q.backlog.memory.Len() == 0 && q.backlog.hasUnread() && (q.inflight.hasRoom() || q.inflight.canPreassign())
		hasDeletes := len(q.pendingDeletes) > 0
		q.mu.Unlock()
		if len(unsaved) > 0 {
			q.saveEntries(unsaved)
		} else if hasDeletes {
			q.commitDeletes()
		}
		if p.bytes >= pullBytes {
			a.consumer.Wake()
		}
		if !read || !q.readPage(a) {
			return p.packets
		}
	}
}

// sendWaiting moves waiting messages into the window while there is room, and adds their
// packets to p. It returns the entries whose packet identifier has to be stored. q.mu is
// held.
func (q *Queue) sendWaiting(p *pull) (unsaved []*entry) {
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
			q.freeEntry(e)
		default:
			q.inflight.assignID(e)
			if e.seq != 0 || e.copy != nil && e.qos == 2 {
				e.ready = e.qos < 2
				unsaved = append(unsaved, e)
			}
			q.inflight.sendPublish(e, p)
		}
	}
	return unsaved
}

// saveEntries stores packet identifiers. A PUBLISH of QoS 2 waits for that, as the client
// must never see the message under two identifiers. In a clean session it waits for the
// nodes that keep copies.
func (q *Queue) saveEntries(entries []*entry) {
	if !q.stored {
		q.confirmCopies(entries)
		return
	}
	q.commit(func(b *msgstore.Batch) func(error) {
		for _, e := range entries {
			if e.state != entryRemoved && !q.closed {
				b.SetEntry(q.id, e.seq, e.record())
			}
		}
		return func(err error) { q.onEntriesSaved(entries, err) }
	})
}

// saveRetryPause is the pause after which a refused write is repeated, if packets wait for
// it.
const saveRetryPause = time.Second

// onEntriesSaved handles the store's answer: the next packets of the entries may be sent, or the
// write is repeated after a pause.
func (q *Queue) onEntriesSaved(entries []*entry, err error) {
	if err != nil {
		q.m.logCommit(err)
		time.AfterFunc(saveRetryPause, func() {
			q.mu.Lock()
			again := !q.closed // even without a connection: the next one needs the entries, too
			q.mu.Unlock()
			if again {
				q.saveEntries(entries)
			}
		})
		return
	}
	q.mu.Lock()
	for _, e := range entries {
		e.ready = true
	}
	a := q.att
	q.mu.Unlock()
	a.wake()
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
	q.mu.Lock()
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
