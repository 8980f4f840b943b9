package queue

import (
	"cmp"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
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

// pull implements Pull and TryPull. Each pass of its loop collects packets under q.mu. It then does the work for which it must release
// that lock: it submits the pending writes, asks the DeliveryCheck, or reads the next page. Another pass follows if that has made more
// packets available. Without mayRead, it returns instead of asking or reading.
func (a *Attachment) pull(dst []Out, limit int, mayRead bool) (packets []Out, isComplete bool) {
	q := a.q
	p := pull{packets: dst, limit: limit}
	defer func() { p.screen.reset() }()
	for {
		now := time.Now()
		p.now, p.instant = q.m.clock().At(now).UnixMilli(), monotonic.Of(now)
		q.mu.Lock()
		if q.att != a {
			q.mu.Unlock()
			return p.packets, true
		}
		if p.screen == nil {
			p.screen = a.screen
		}
		p.recalls = a.recalls
		isStopping := !a.isSending()
		if isStopping {
			q.inflight.unpark()
			q.inflight.sendPubrels(&p)
		} else {
			q.inflight.sendQueued(&p)
			a.sendWaiting(&p)
		}
		if p.publishes > 0 {
			q.m.messagesOut.Add(p.publishes)
			p.publishes = 0
		}
		if q.inflight.timesHeavy > 0 {
			q.m.heavyWindows.Add(int(q.inflight.timesHeavy))
			q.inflight.timesHeavy = 0
		}
		a.startRetryTimer()
		a.startDueTimer()
		q.spare.release()
		needsPage := !isStopping && !p.isFull() && q.backlog.memory.Len() == 0 && q.backlog.hasUnread()
		read := needsPage && (q.inflight.hasRoom() || q.inflight.canPreassign())
		hasPending := q.hasPendingChanges()
		q.mu.Unlock()
		if hasPending {
			q.commit(func(*txn.Tx) {})
		}
		if p.bytes >= pullBytes {
			a.consumer.Wake()
		}
		if p.screen.isStopped() {
			if mayRead && a.resolveScreen(&p) {
				continue
			}
			return p.packets, mayRead
		}
		if !read || !mayRead || !a.readPage() {
			return p.packets, !read || mayRead
		}
	}
}

// sendWaiting moves waiting messages into the window while there is room, and adds their packets to p. A PUBLISH of QoS 2
// waits until its packet identifier is stored, because the client must never see the message under two identifiers.
// The caller has locked q.mu.
func (a *Attachment) sendWaiting(p *pull) {
	q, b := a.q, &a.q.backlog
	for !p.isFull() && b.memory.Len() > 0 {
		if p.screen != nil && !p.screen.admitWaiting(q, p.limit) {
			break
		}
		e := b.order.next(&b.memory)
		expired := e.msg.Expired(p.now)
		if needsSlot := e.qos > 0 && !expired; needsSlot {
			if q.inflight.toSend.Len() > p.limit || q.waitIfEarly(e) || !q.inflight.reserveSlot(e) {
				break
			}
		}
		b.order.popNext(&b.memory)
		switch {
		case expired:
			q.discardEntry(e, loss.Expired)
		case e.qos == 0:
			q.inflight.sendPacket(packetOut{e: e}, p)
			q.finishJob(e, e.findEventAtQoS0())
			q.freeEntry(e)
		default:
			q.inflight.assignID(e)
			e.ready = e.qos < 2 || e.seq == 0
			q.updateStored(e)
			q.inflight.sendPublish(e, p)
		}
	}
}

// startRetryTimer starts the timer for packets that are not acknowledged on the open
// connection. The caller has locked q.mu.
func (a *Attachment) startRetryTimer() {
	q := a.q
	if q.opts.RetryInterval <= 0 || q.inflight.len() == 0 || q.retryTimer != nil {
		return
	}
	q.retryTimer = q.m.cfg.Txns.AfterFunc(q.opts.RetryInterval, a.resendUnacknowledged)
}

// resendUnacknowledged sends packets again that were not acknowledged within RetryInterval.
func (a *Attachment) resendUnacknowledged() {
	q := a.q
	q.lock()
	if q.att != a || q.closed { // retryTimer may belong to the next connection
		q.mu.Unlock()
		return
	}
	q.retryTimer = nil
	q.inflight.resendOlder(monotonic.Of(time.Now().Add(-q.opts.RetryInterval)))
	a.startRetryTimer()
	q.mu.Unlock()
	a.consumer.Wake()
}

// readPage reads the next messages from disk, and reports whether there were any. Only
// the goroutine that calls Pull may call it.
func (a *Attachment) readPage() bool {
	q := a.q
	q.lock()
	defer q.mu.Unlock()
	b := &q.backlog
	if q.att != a || b.memory.Len() > 0 {
		return false
	}
	page, err := q.newReader().readPage(b.order, b.position, q.m.pageSize)
	if err != nil {
		q.m.logCommit(err)
		a.retryReadLater()
		return false
	}
	if len(page) == 0 { // a merge may have deleted surplus messages
		b.onDisk, b.surplus = b.blocked.countSkipped(), surplus{}
	}
	a.placePage(page)
	return len(page) > 0
}

// retryReadLater wakes the connection after a pause, because nothing else may do so. The caller has locked q.mu.
func (a *Attachment) retryReadLater() {
	if a.willRetryRead {
		return
	}
	a.willRetryRead = true
	a.q.m.cfg.Txns.AfterFunc(readRetryPause, func() {
		a.q.mu.Lock()
		a.willRetryRead = false
		a.q.mu.Unlock()
		a.wake()
	})
}

// readRetryPause is the pause after which a failed read is repeated.
const readRetryPause = time.Second

// placePage moves the messages of a page into memory, and advances the position. It passes over those that are in flight or blocked, and
// deletes surplus messages and releases that are no longer needed. The caller has locked q.mu.
func (a *Attachment) placePage(page []Stored) {
	q, b, window := a.q, &a.q.backlog, a.q.inflight.entriesBySeq()
	for _, s := range page {
		b.position = b.order.place(s.Seq)
		switch {
		case window[s.Seq] != nil || b.blocked.isSkipped(s.Seq):
		case isRelease(s.Message) && (s.Entry.PacketID == 0 || q.inflight.byID.find(s.Entry.PacketID) != nil):
			q.dropRelease(s)
		case b.blocked.remove(s.Seq): // the surplus does not include it
			a.placeStored(s)
		case s.Entry.PacketID == 0 && b.surplus.excludeNext(s.Seq):
			q.dropEntry(entryOf(s))
		default:
			a.placeStored(s)
		}
	}
	slices.SortFunc(b.memory.All(), func(x, y *entry) int { return cmp.Compare(x.seq, y.seq) })
}

// placeStored puts a message that was read from disk into the window or the backlog in memory.
// The caller has locked q.mu.
func (a *Attachment) placeStored(s Stored) {
	q, e := a.q, entryOf(s)
	q.backlog.uncountStored()
	if q.blockStored(e) {
		return
	}
	if q.inflight.byID.find(e.pid) != nil { // a late merge has brought an identifier that is in use
		e.pid, e.state = 0, entryUnsent
	}
	if e.pid == 0 {
		q.backlog.memory.Push(e)
		return
	}
	q.inflight.addEntry(e)
	q.inflight.queuePacket(e)
}
