package queue

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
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

// sendQueued adds the packets of toSend to p. They precede all QoS 1 and 2 messages of the backlog.
func (w *inflight) sendQueued(p *pull) {
	w.unpark()
	for w.toSend.Len() > 0 && !p.isFull() {
		next := w.toSend.Front()
		if !next.isStale() {
			if !next.e.ready {
				return
			}
			if w.exceedsWindow(next) {
				w.sendPubrels(p)
				return
			}
			if p.screen != nil && !p.screen.admitQueued(w, p.limit) {
				return
			}
			w.sendPacket(next, p)
		}
		w.toSend.PopFront()
		next.e.queued--
	}
}

// exceedsWindow reports whether a packet has to wait for acknowledgements: the limits of this
// connection may be smaller than those of the previous one [MQTT-3.3.4-9].
func (w *inflight) exceedsWindow(o packetOut) bool {
	if o.pubrel || o.e.qos == 0 || o.e.sentHere {
		return false
	}
	exceedsCount := w.maxMessages > 0 && w.sentHere.messages >= w.findLimit()
	exceedsBytes := w.maxBytes > 0 && int64(w.sentHere.bytes) >= w.maxBytes
	return exceedsCount || exceedsBytes
}

// sendPubrels adds the PUBRELs behind a PUBLISH that exceeds the window: they do not count
// against the receive maximum [MQTT-3.3.4-10].
func (w *inflight) sendPubrels(p *pull) {
	w.toSend.Filter(func(o packetOut) bool {
		switch {
		case o.isStale():
			return false
		case !o.pubrel || !o.e.ready || len(p.packets) >= p.limit:
			return true
		}
		w.sendPacket(o, p)
		return false
	})
}

// sendPublish adds the PUBLISH of e to p, or queues it if packets are before it or it has to
// wait.
func (w *inflight) sendPublish(e *entry, p *pull) {
	o := packetOut{e: e}
	if e.ready && w.toSend.Len() == 0 && !w.exceedsWindow(o) {
		w.sendPacket(o, p)
	} else {
		w.queuePacket(e)
	}
}

// sendPacket adds a packet to p and marks it as sent, unless holdBack makes it wait.
func (w *inflight) sendPacket(o packetOut, p *pull) {
	e := o.e
	if e.pid != 0 && w.holdBack(o, p.now) {
		return
	}
	e.sentAt = p.instant
	out := p.addPacket()
	out.Pubrel = o.pubrel
	out.PacketID, out.QoS = e.pid, e.qos
	if o.pubrel {
		return
	}
	out.Dup = e.state == entrySent
	out.Message, out.owned = e.msg, e.owned
	out.Retain, out.SubscriptionIDs = e.retain, e.ids
	p.bytes += len(e.msg.Payload)
	if e.isJob() {
		out.describeJob(&e.job)
		out.Recalls = p.recalls
		if !e.sentHere {
			e.timing.BegunAt = p.instant
		}
	} else { // see CountJobOut
		p.publishes++
	}
	if e.qos == 0 {
		return
	}
	if e.owned { // the entry stays until the client has acknowledged the message
		e.msg.Hold()
	}
	if e.state == entryPreassigned {
		w.preassigned.subtract(e)
	}
	e.state = entrySent
	if !e.sentHere {
		e.sentHere, w.activeAt = true, p.instant
		w.sentHere.add(e)
	}
}

func (o *Out) describeJob(j *msgstore.Job) {
	o.IsJob, o.ReceivedAt = true, j.FirstReceived()
	o.IsCopy, o.CopiedAt = j.IsCopy, j.CopiedAt
	o.IsByTopic = j.Policy == string(dispatch.ByTopic)
	if j.ShowsAttempt {
		o.Attempt = uint32(j.Failures) + 1
	}
}

// queuePacket queues the next packet of e: PUBREL after PUBREC, otherwise PUBLISH.
func (w *inflight) queuePacket(e *entry) {
	e.sentAt = 0
	e.queued++
	w.toSend.Push(packetOut{e: e, pubrel: e.state == entryReceived})
}

// resendAll queues every packet of the window for a new connection [MQTT-4.4.0-1].
func (w *inflight) resendAll() {
	w.toSend.Clear()
	w.sentHere = tally{}
	w.turns.stopDueTimer()
	w.turns, w.retiredHere = turns{}, 0
	for _, e := range putReceivedJobsFirst(w.entries()) {
		if e.isJob() {
			e.turn, e.isReceivedHere = turnNone, false
		}
		if e.isRetired() && !w.carryRetired(e) {
			continue
		}
		e.sentHere = e.state == entryReceived
		if e.sentHere { // the client has seen its PUBLISH
			w.sentHere.add(e)
		}
		w.queuePacket(e)
	}
}

// putReceivedJobsFirst moves the PUBRELs to the front if one is for a job. Jobs take turns, so a later job would otherwise finish its
// whole exchange while these wait [MQTT-4.6.0-4].
func putReceivedJobsFirst(list []*entry) []*entry {
	i := slices.IndexFunc(list, func(e *entry) bool { return e.state == entryReceived })
	if i < 0 || !slices.ContainsFunc(list[i:], (*entry).isJob) {
		return list
	}
	return slices.Concat(list[i:], list[:i])
}

// resendOlder queues the packets again that were sent at the given time
// or before. They go before messages that wait because the window is full. A job is never repeated, because a slow worker would do
// it twice.
func (w *inflight) resendOlder(than monotonic.Instant) {
	progress := cmp.Or(w.progressOrder, math.MaxUint64)
	w.progressOrder = 0
	if w.toSend.Len() > 0 && !w.exceedsWindow(w.toSend.Front()) { // the connection is too slow even for the first attempt
		return
	}
	waiting := w.toSend.All()
	w.toSend.Clear()
	isDue := func(e *entry) bool { return e.sentAt <= than && e.order < progress }
	for _, e := range w.listResent(isDue) {
		w.queuePacket(e)
	}
	for _, o := range waiting {
		w.toSend.Push(o)
	}
}

// listResent returns the entries whose packets are sent again, in order.
//
// A client takes a repeated QoS 1 message for a new one. If messages 1 and 2 of a topic are in flight and only 1 were repeated, the
// client would end up with the older value. So 1 waits until 2 is due as well. The exception is a message that the client has skipped,
// by acknowledging a later one.
func (w *inflight) listResent(isDue func(*entry) bool) (list []*entry) {
	hasNewer := map[string]bool{}
	for _, e := range slices.Backward(w.entries()) {
		if e.state < entrySent || e.isRetired() || e.isJob() {
			continue
		}
		isOutdated := e.qos == 1 && hasNewer[e.msg.Topic] && e.order > w.pubackOrder
		if isDue(e) && !isOutdated {
			list = append(list, e)
		}
		if e.qos == 1 && !isDue(e) {
			hasNewer[e.msg.Topic] = true
		}
	}
	slices.Reverse(list)
	return list
}

// recordProgress records an acknowledgement. A client that works through earlier messages has not lost the later ones, and
// sending them again would only lengthen its backlog.
func (w *inflight) recordProgress(e *entry) {
	w.activeAt = 0
	w.progressOrder = min(cmp.Or(w.progressOrder, e.order), e.order)
	if e.qos == 1 {
		w.pubackOrder = max(w.pubackOrder, e.order)
	}
}
