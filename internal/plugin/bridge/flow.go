package bridge

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// flow has the messages that cross a bridge in one direction, on one pair of connections. It
// acknowledges each step of a message to the source only after the destination has acknowledged it.
// The caller of each method has locked relay.mu.
type flow struct {
	r        *relay
	from, to *end
	*pacing  // outlives the connections

	all  []*transfer // in the order of arrival; may have finished ones
	next int         // no transfer before this index waits
	// byID has the unfinished transfers of the source. own has the identifiers that the bridge has chosen;
	// the value is nil for a SUBSCRIBE.
	byID, own map[uint16]*transfer

	window     int // limits open
	open       int // transfers whose identifier is in use at the destination
	unanswered int // transfers in stagePublished
	unfinished int
	// bufferedBytes is the size of all messages in memory, unansweredBytes that of those in stagePublished.
	bufferedBytes, unansweredBytes int
	arrived, acknowledged          int // messages of the source with QoS 1 and 2

	alone, probe *transfer // the only unanswered transfer, while it has to be; the same if it is a probe
	probeUntil   time.Time
	widenedAt    time.Time // since when the session sends more messages than the window; zero if it does not

	requests requests
	routes   routeCache
}

func newFlow(r *relay, from, to *end, window int, b *pacing) *flow {
	f := &flow{r: r, from: from, to: to, window: window, pacing: b, byID: map[uint16]*transfer{}, own: map[uint16]*transfer{}}
	b.carried = slices.DeleteFunc(b.carried, func(t *transfer) bool {
		if t.isOwn { // no source repeats it
			t.stage, t.serial = stageWaiting, 0
			f.add(t)
		}
		return t.isOwn
	})
	return f
}

func (f *flow) isOut() bool { return f.to == f.r.remote }

// add puts a transfer behind the others.
func (f *flow) add(t *transfer) {
	f.all = append(f.all, t)
	f.unfinished++
	f.bufferedBytes += t.size()
	if t.sourceQoS > 0 {
		f.byID[t.msg.PacketID] = t
		f.arrived++
	}
}

// isBehind reports whether the flow has reached its limit in bytes.
func (f *flow) isBehind() bool { return f.bufferedBytes+f.to.countUnsent() > maxBuffered }

// send sends the waiting messages for which the destination has room.
func (f *flow) send(now time.Time) {
	for t := f.chooseNext(now); t != nil; t = f.chooseNext(now) {
		switch {
		case t.isGivenUp:
			f.drop(t, reasonUndeliverable, t.cause)
		case t.isExpired(now):
			f.drop(t, reasonExpired, "")
		case f.hasRoom(t, now):
			f.publish(t, now)
		default:
			return
		}
	}
}

// hasRoom reports whether the window and the rate allow t to be sent now.
func (f *flow) hasRoom(t *transfer, now time.Time) bool {
	if f.alone != nil || f.r.isAhead(now, f.nextAt) {
		return false
	}
	if t.msg.QoS == 0 {
		return true
	}
	_, isTaken := f.own[t.msg.PacketID]
	return f.open < f.window && f.unanswered < f.allowUnanswered(t) && (t.isOwn || !isTaken)
}

// publish sends the present copy of t.
func (f *flow) publish(t *transfer, now time.Time) {
	p := &t.msg
	p.Topic, p.Retain = t.names[0], p.Retain && !t.isSuperseded
	if !t.expires.IsZero() { // the remaining time [MQTT-3.3.2-6]
		p.Expiry = uint32(max(t.expires.Sub(now)+time.Second-1, time.Second) / time.Second)
	}
	if t.isOwn && p.QoS > 0 {
		p.PacketID = f.findFreeID()
	}
	fits := f.to.put(p)
	if !fits && p.Properties.HasOrigin() { // the broker has added them, and they must not cost the message
		p.Properties = p.Properties.WithoutOrigin()
		fits = f.to.put(p)
	}
	if !fits {
		f.drop(t, reasonTooLarge, "larger than the maximum packet size of the remote broker")
		return
	}
	f.noteSent(t, now)
	if !t.wasSent {
		t.wasSent = true
		f.r.onSent(f, p)
	}
	if p.QoS == 0 {
		f.r.onCrossed(f, t)
		f.endCopy(t)
		return
	}
	if t.isOwn {
		f.own[p.PacketID] = t
	}
	t.stage, p.Dup = stagePublished, true
	f.open++
	f.unanswered++
	f.unansweredBytes += t.size()
	f.requests.add(t, now, f.unansweredBytes)
}

// findFreeID returns a packet identifier that is not in use. If the source uses it later, that message
// waits until it is free again.
func (f *flow) findFreeID() uint16 {
	for id := uint16(65535); ; id-- {
		if _, isTaken := f.own[id]; !isTaken && f.byID[id] == nil {
			return id
		}
	}
}

// onAnswer handles PUBACK, PUBREC and PUBCOMP of the destination. It ignores unexpected ones.
func (f *flow) onAnswer(p *packet.Ack, now time.Time) {
	t := f.byID[p.PacketID]
	if own := f.own[p.PacketID]; own != nil && p.Kind == packet.TypePuback {
		t = own
	}
	switch {
	case t == nil:
	case t.stage == stageReleased && p.Kind == packet.TypePubcomp:
		f.requests.remove(t, now)
		f.open--
		if t.endsAlone() {
			f.endCopy(t)
			return
		}
		f.from.acknowledge(packet.TypePubcomp, p.PacketID, packet.Success)
		f.finish(t)
	case t.stage == stagePublished && (t.msg.QoS == 1 && p.Kind == packet.TypePuback || t.msg.QoS == 2 && p.Kind == packet.TypePubrec):
		f.requests.remove(t, now)
		f.onPublishAnswered(t, p, now)
	}
}

// onPublishAnswered handles the PUBACK or PUBREC for t.
func (f *flow) onPublishAnswered(t *transfer, p *packet.Ack, now time.Time) {
	f.unanswered--
	f.unansweredBytes -= t.size()
	if t.isOwn {
		delete(f.own, p.PacketID)
	}
	// Some brokers answer the repetition of a message that they have with "identifier in use".
	if p.Reason.Failed() && !(p.Kind == packet.TypePubrec && p.Reason == packet.PacketIdentifierInUse) {
		f.open--
		t.stage, t.msg.Dup, f.next = stageWaiting, false, 0
		f.onRefused(t, p, now)
		return
	}
	f.onAccepted(t, now)
	f.supersedeOlder(t)
	f.r.onCrossed(f, t)
	switch {
	case p.Kind == packet.TypePuback:
		f.open--
		f.endCopy(t)
	case t.endsAlone():
		f.release(t, now)
	default:
		f.bufferedBytes -= len(t.msg.Payload)
		t.stage, t.msg.Payload = stageReceived, nil
		f.from.acknowledge(packet.TypePubrec, p.PacketID, packet.Success)
	}
}

// supersedeOlder keeps earlier messages that have to be sent again from replacing the retained value of t.
func (f *flow) supersedeOlder(t *transfer) {
	if !t.msg.Retain {
		return
	}
	for _, older := range f.all {
		if older == t {
			return
		}
		if older.stage <= stagePublished && older.names[0] == t.names[0] {
			older.isSuperseded = true
		}
	}
}

// onRelease forwards a PUBREL of the source. Its PUBLISH may have crossed on a former connection.
func (f *flow) onRelease(id uint16, now time.Time) {
	t := f.byID[id]
	switch {
	case t == nil && f.to.maxQoS() < 2:
		f.from.acknowledge(packet.TypePubcomp, id, packet.Success)
	case t == nil:
		t = &transfer{msg: packet.Publish{QoS: 2, PacketID: id}, sourceQoS: 2}
		f.add(t)
		f.open++
		f.release(t, now)
	case t.stage == stageReceived:
		f.release(t, now)
	}
}

func (f *flow) release(t *transfer, now time.Time) {
	t.stage = stageReleased
	f.to.acknowledge(packet.TypePubrel, t.msg.PacketID, packet.Success)
	f.requests.add(t, now, f.unansweredBytes)
}

// drop gives up the present copy of a waiting transfer.
func (f *flow) drop(t *transfer, why reason, cause string) {
	f.r.onDropped(f, t, why, cause)
	switch {
	case !t.endsAlone():
		f.skip(t)
	case t.mayAwaitPubrel(): // or the next copy would be taken for a repetition
		f.open++
		f.release(t, time.Now())
	default:
		f.endCopy(t)
	}
}

// skip acknowledges a waiting transfer without sending it.
func (f *flow) skip(t *transfer) {
	t.names = nil
	if t.mayAwaitPubrel() { // the PUBREL of the source frees the identifier at the destination
		f.from.acknowledge(packet.TypePubrec, t.msg.PacketID, packet.Success)
		f.finish(t)
		return
	}
	f.endCopy(t)
}

// endCopy continues with the next copy of t. After the last one it acknowledges the message to the source.
func (f *flow) endCopy(t *transfer) {
	if len(t.names) > 1 {
		t.names, t.stage, t.msg.Dup, t.attempts, f.next = t.names[1:], stageWaiting, false, attempts{}, 0
		return
	}
	code := packet.Success
	switch {
	case t.isRefused:
		code = queue.SetAside
	case t.sourceQoS == 2 && f.isOut(): // a failing PUBREC ends the exchange, so no PUBREL goes to the remote broker
		code = packet.UnspecifiedError
	}
	switch t.sourceQoS {
	case 1:
		f.from.acknowledge(packet.TypePuback, t.msg.PacketID, code)
	case 2:
		f.from.acknowledge(packet.TypePubrec, t.msg.PacketID, code)
	}
	f.finish(t)
}

// finish removes t from the flow.
func (f *flow) finish(t *transfer) {
	f.bufferedBytes -= t.size()
	f.unfinished--
	t.stage, t.msg.Payload = stageFinished, nil
	if t.sourceQoS > 0 {
		delete(f.byID, t.msg.PacketID)
		f.acknowledged++
	}
	for len(f.all) > 0 && f.all[0].stage == stageFinished {
		f.all[0] = nil
		f.all, f.next = f.all[1:], max(f.next-1, 0)
	}
	if len(f.all) > 2*f.unfinished+64 { // an old transfer keeps the finished ones behind it in the list
		f.all, f.next = slices.DeleteFunc(f.all, func(t *transfer) bool { return t.stage == stageFinished }), 0
	}
}

// close counts the messages of QoS 0 that were not sent, and keeps the history of the others for the
// next connection.
func (f *flow) close() {
	if f.arrived > 0 {
		// A probe from behind the window was not repeated. Without its failures it would be chosen again and again.
		f.carried = slices.DeleteFunc(f.carried, func(t *transfer) bool { return f.streak == 0 || t.failures == 0 })
		f.isRenumbered = f.isRenumbered && len(f.carried) > 0
	}
	for _, t := range f.all {
		switch {
		case t.stage > stagePublished:
		case t.hasHistory() && (t.isOwn || f.isOut() || t.isSuperseded):
			f.carried = append(f.carried, t)
		case t.sourceQoS == 0:
			f.r.onDropped(f, t, reasonOffline, "")
		}
	}
}

// restoreHistory gives a message that the source repeats the history of its former connection.
func (f *flow) restoreHistory(t *transfer) {
	if f.arrived > 2*lookahead { // repetitions come first, so the rest will not come
		f.carried = nil
	}
	i := slices.IndexFunc(f.carried, func(old *transfer) bool { return old.isRepeatedBy(t, f.isRenumbered) })
	if i < 0 {
		return
	}
	old := f.carried[i]
	f.carried = slices.Delete(f.carried, i, i+1)
	t.names, t.attempts, t.msg.Dup = old.names, old.attempts, t.msg.Dup && old.msg.Dup
}
