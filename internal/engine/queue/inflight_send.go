package queue

import (
	"cmp"
	"math"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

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

// sendPacket adds a packet to p and marks it as sent, unless withhold keeps it back.
func (w *inflight) sendPacket(o packetOut, p *pull) {
	e := o.e
	if e.pid != 0 && w.withhold(o, p.now) {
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
