package session

import (
	"errors"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/smallmap"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// ackSlot is the acknowledgement of one packet. Results can arrive in any order, because some messages wait for the disk or for another
// node, but acknowledgements are written in the order of the packets [MQTT-4.6.0-2], [MQTT-4.6.0-3].
//
// The reader opens a slot, handles the packet, and calls queueAck. Any goroutine may set the result, before or after that call:
//
//	ackOpen ── result ──▶ ackDone ── queueAck ──▶ encoded at once
//	   └───── queueAck ──▶ ackWaiting ── result ──▶ ackDone, written behind the earlier ones
//
// A slot is used again as soon as it is encoded, so the code that completes it must not touch it afterwards.
type ackSlot struct {
	c     *conn
	queue *queue.Queue
	// routedFn, formerRoutedFn and releasedFn are the methods onRouted, onFormerRouted and onReleased,
	// bound once because binding allocates.
	routedFn       func(PublishResult)
	formerRoutedFn func(error)
	releasedFn     txn.Done

	kind     packet.Type
	pid      uint16
	reason   packet.Reason
	text     string
	id       message.ID
	size     int          // of the message; counted in Budget.Incoming during ackWaiting
	full     *FullError   // see PublishOptions.Full
	receipt  hook.Receipt // nil unless an Interceptor waits for the result
	sum      uint32       // see queue.Incoming
	state    atomic.Uint32
	silent   bool // write no acknowledgement
	repeated bool // the PUBLISH has the DUP flag
}

// States of an ackSlot.
const (
	ackOpen    = iota // the reader is handling the packet
	ackWaiting        // in output.acks, without a result
	ackDone           // the result is known
)

// exceedsReceiveMaximum reports whether an MQTT 5 client has more unacknowledged messages than it may
// have [MQTT-3.3.4-9]. MQTT 3 has no such limit, so its clients wait.
func (c *conn) exceedsReceiveMaximum(p *packet.Publish) bool {
	limit := c.settings.ReceiveMaxBroker
	if c.version != packet.V5 || limit <= 0 || limit >= 65535 {
		return false
	}
	n := 0
	if !p.Dup {
		n = c.queue.CountInbound()
	}
	o := &c.out
	o.mu.Lock()
	defer o.mu.Unlock()
	return n+o.pubacks+o.encodedAcks.pubacks >= limit
}

// maxAcks limits the waiting acknowledgements, so that a client that sends and never reads cannot
// fill the memory.
func (c *conn) maxAcks() int {
	if c.version == packet.V5 && c.settings.ReceiveMaxBroker > 0 {
		return 2 * c.settings.ReceiveMaxBroker // one for each PUBLISH and one for each PUBREL
	}
	if c.version != packet.V5 && c.settings.MaxPendingAcks > 0 {
		return c.settings.MaxPendingAcks
	}
	return 2 * 65535
}

// openAck returns the acknowledgement of the packet that the reader is handling. The reader passes it
// to queueAck when it has handled the packet.
func (c *conn) openAck(kind packet.Type, pid uint16) *ackSlot {
	b := c.currentBatch()
	if b.ack == nil {
		b.ack = c.m.ackSlots.Get().(*ackSlot)
	}
	s := b.ack
	s.c, s.queue = c, c.queue
	s.kind, s.pid = kind, pid
	return s
}

// queueAck puts an acknowledgement behind those of the earlier packets, after waiting for room. One
// that is complete and has no others before it, as nearly all, is encoded at once.
func (c *conn) queueAck(s *ackSlot) {
	o := &c.out
	o.mu.Lock()
	for limit := c.maxAcks(); (len(o.acks)+o.encodedAcks.all >= limit || o.isRefusing) && o.closeReason == nil; {
		c.round.Yield()
		o.space.Wait()
	}
	done := s.state.Load() == ackDone || !s.state.CompareAndSwap(ackOpen, ackWaiting)
	if done && len(o.acks) == 0 {
		o.answers = c.encodeAck(o.answers, s)
		o.encodedAcks.add(s.kind)
		o.mu.Unlock()
		s.reset()
		c.round.WakeWriter(&c.Writer)
		return
	}
	c.batch.ack = nil
	o.acks = append(o.acks, s)
	if s.kind == packet.TypePuback {
		o.pubacks++
	}
	if !done && s.size > 0 {
		c.chargeAck(s)
	}
	o.mu.Unlock()
	if done && c.listener.AcksOutOfOrder {
		c.round.WakeWriter(&c.Writer)
	}
}

// reset prepares the slot for another packet.
func (s *ackSlot) reset() {
	s.c, s.queue = nil, nil
	s.reason, s.text = 0, ""
	s.id, s.size = message.ID{}, 0
	s.silent, s.repeated = false, false
	s.state.Store(ackOpen)
}

func (s *ackSlot) describeIncoming() queue.Incoming {
	return queue.Incoming{PacketID: s.pid, Dup: s.repeated, Sum: s.sum}
}

// ackCount counts acknowledgements.
type ackCount struct{ all, pubacks int }

func (n *ackCount) add(kind packet.Type) {
	n.all++
	if kind == packet.TypePuback {
		n.pubacks++
	}
}

// complete sets the reason code and lets the acknowledgement be written.
func (s *ackSlot) complete(r packet.Reason, text string) { s.setResult(r, text, false, wake.Waker{}) }

// skip removes the acknowledgement. The client repeats its packet only on its next connection.
func (s *ackSlot) skip() { s.setResult(packet.Success, "", true, wake.Waker{}) }

// setResult completes the slot. It ignores a nil slot, which belongs to a PUBLISH of QoS 0. by belongs
// to the calling goroutine.
func (s *ackSlot) setResult(r packet.Reason, text string, silent bool, by wake.Waker) {
	if s == nil {
		return
	}
	s.reason, s.text = r, text
	s.silent = silent
	if s.state.CompareAndSwap(ackOpen, ackDone) { // queueAck follows
		return
	}
	c := s.c
	c.out.mu.Lock()
	c.m.cfg.Budget.Incoming.Add(-s.size)
	s.state.Store(ackDone)
	first := len(c.out.acks) > 0 && c.out.acks[0] == s
	c.out.mu.Unlock()
	if first || c.listener.AcksOutOfOrder {
		by.Wake(c)
	}
}

// onRouted completes the slot with the router's result for its message.
func (s *ackSlot) onRouted(res PublishResult) {
	c := s.c
	reason, silent := c.chooseAckReason(res, s.kind)
	if res.Err != nil && c.closed.Load() {
		silent = true // the client cannot receive a refusal and will repeat the message, whose id must still be known then
	}
	if s.kind == packet.TypePubrec {
		s.queue.FinishRouting(s.pid, s.id, queue.RoutingResult{Err: res.Err, DeleteID: !silent || !res.IsAccepted})
	}
	isFull := res.Err != nil && errors.Is(res.Err, ErrFull)
	if isFull && !c.closed.Load() {
		c.m.count.overflowRefused.Inc()
	}
	if s.receipt != nil && res.Err == nil {
		s.holdForReceipt(reason)
		return
	}
	s.finishReceipt()
	s.setResult(reason, explainRefusal(res.Err), silent, res.Waker)
	if silent && errors.Is(res.Err, ErrRetainTooLarge) {
		c.m.clientLog.troubles.add(Trouble{Kind: Loops, Session: c.client.ID, Cause: res.Err.Error()})
	}
	c.closeIfUnanswered(silent && !isFull) // publishDelayed first lets the client acknowledge its own messages
}

// onFormerRouted completes the slot of a repeated PUBLISH whose message a former connection was
// already routing.
func (s *ackSlot) onFormerRouted(err error) {
	c := s.c
	reason, silent := c.chooseAckReason(PublishResult{Err: err, Matched: 1, IsAccepted: true}, s.kind) // it may be
	s.setResult(reason, explainRefusal(err), silent, wake.Waker{})
	c.closeIfUnanswered(silent)
}

// explainRefusal returns the reason string for the result of a PUBLISH. The errors of the disk may name files, so only the log has them.
func explainRefusal(err error) string {
	switch {
	case err == nil:
		return ""
	case IsLackOfRoom(err), errors.Is(err, ErrNotReady):
		return strings.ToValidUTF8(err.Error(), "?")
	}
	return "the broker could not store the message; try again later"
}

// closeIfUnanswered ends the connection if silent is true, which means that a packet has failed and gets no acknowledgement
// [MQTT-4.8.0-2]. Clients repeat packets only after a reconnect. During shutdown it does nothing, because all connections end anyway.
func (c *conn) closeIfUnanswered(silent bool) {
	if !silent || c.m.shuttingDown.Load() {
		return
	}
	c.out.mu.Lock()
	isFirst := !c.out.isRefusing
	c.out.isRefusing = true
	c.out.mu.Unlock()
	if isFirst {
		go c.closeAfterAcks()
	}
}

// refusalGrace limits the time for which closeAfterAcks waits.
const refusalGrace = time.Second

// closeAfterAcks ends the connection when the waiting acknowledgements have been written. Without them the client would
// resend all its messages, and a limit that has refused the last of them could do so forever.
func (c *conn) closeAfterAcks() {
	closeNow := func() { c.fail(packet.ServerBusy, "the broker is temporarily unable to process the packet") }
	defer time.AfterFunc(refusalGrace, closeNow).Stop()
	o := &c.out
	o.mu.Lock()
	for len(o.acks) > 0 && o.closeReason == nil {
		o.space.Wait()
	}
	o.mu.Unlock()
	closeNow()
}

// chooseAckReason returns the reason code for the result of a PUBLISH. silent: send no
// acknowledgement, because the version of the client has no code for the error or the node is
// shutting down. The client then repeats the message on its next connection.
func (c *conn) chooseAckReason(res PublishResult, kind packet.Type) (r packet.Reason, silent bool) {
	err := res.Err
	if err == nil {
		if c.version == packet.V5 && res.Matched == 0 {
			return packet.NoMatchingSubscribers, false
		}
		return packet.Success, false
	}
	if errors.Is(err, ErrNotReady) {
		c.m.count.publishError[c.versionIndex()].Inc()
	}
	isStorageDown := errors.Is(err, msgstore.ErrUnavailable) || errors.Is(err, queue.ErrClosed)
	switch {
	case c.version != packet.V5, errors.Is(err, ErrTakenOver), c.m.shuttingDown.Load():
		return packet.Success, true
	case res.IsAccepted && kind == packet.TypePubrec && isStorageDown:
		return packet.Success, true // after an error code the client would publish the message as a new one
	case errors.Is(err, ErrNotReady) && kind == packet.TypePuback:
		return packet.ImplementationSpecificError, false
	case errors.Is(err, ErrNotReady):
		return packet.UnspecifiedError, false
	case IsLackOfRoom(err):
		return packet.QuotaExceeded, false
	}
	c.m.cfg.Losses.Add(loss.Loss{Reason: loss.PublishFailed, Client: c.client.ID})
	c.m.log.Warn("message was not routed", "client", c.client.ID.String(), "error", err)
	return packet.QuotaExceeded, false
}

// onAck handles PUBACK, PUBREC, PUBREL and PUBCOMP.
func (c *conn) onAck(p *packet.Ack) (staysOpen bool) {
	c.m.count.received[p.Kind].inc(c.version, p.Reason)
	att := c.attachment
	var err error
	switch p.Kind {
	case packet.TypePuback:
		if p.Reason.Failed() {
			err = att.Reject(p.PacketID, p.Reason)
		} else {
			err = att.Puback(p.PacketID)
		}
	case packet.TypePubrec:
		err = att.Pubrec(p.PacketID, p.Reason)
	case packet.TypePubcomp:
		err = att.Pubcomp(p.PacketID)
	default:
		c.onPubrel(p.PacketID)
	}
	switch {
	case err == nil:
		if c.isIntercepted() {
			c.reportExchangeEnd(p)
		}
	case errors.Is(err, queue.ErrWrongAck): // [MQTT-4.8.0-1] of 3.1.1, [MQTT-4.13.1-1] of 5.0
		c.m.count.invalidAcks[p.Kind][c.versionIndex()].Inc()
		return c.fail(packet.ProtocolError, p.Kind.String()+" does not match the QoS or the state of the message")
	case errors.Is(err, queue.ErrUnknownPacketID):
		c.m.count.invalidAcks[p.Kind][c.versionIndex()].Inc()
		if p.Kind == packet.TypePubrec {
			return c.onUnknownPubrec(p)
		}
		// Clients that retry may send two PUBCOMPs for one message.
	}
	return true
}

// onUnknownPubrec answers a PUBREC without a matching message in flight. A client that has outlived its session repeats
// that packet on every connection until it gets PUBREL.
func (c *conn) onUnknownPubrec(p *packet.Ack) (staysOpen bool) {
	if !p.Reason.Failed() {
		reason := packet.Success
		if c.version == packet.V5 {
			reason = packet.PacketIdentifierNotFound
		}
		c.m.count.sent[packet.TypePubrel].inc(c.version, reason)
		return c.send(c.round.Waker(), &packet.Ack{Kind: packet.TypePubrel, PacketID: p.PacketID, Reason: reason})
	}
	return true
}

// onPubrel releases the packet identifier of a QoS 2 message and answers PUBCOMP once that is on
// disk. An unknown identifier was released before: the client repeats PUBREL if it lost the
// connection before PUBCOMP. It gets success, because libraries report 0x92 to their users as a
// message that was not published. trackRefusal gives that code to an identifier that was refused.
func (c *conn) onPubrel(pid uint16) {
	s := c.openAck(packet.TypePubcomp, pid)
	c.attachment.Pubrel(pid, c.round.Waker(), s.releasedFn)
	c.queueAck(s)
}

// onReleased completes the slot of a PUBREL.
func (s *ackSlot) onReleased(err error, by wake.Waker) {
	if err != nil {
		c := s.c // the writer may reuse the slot as soon as it is complete
		s.skip()
		c.fail(packet.ImplementationSpecificError, "the broker could not store the PUBREL")
		return
	}
	s.setResult(packet.Success, "", false, by)
}

// newAckSlot is for the pool of the Manager.
func newAckSlot() any {
	s := &ackSlot{}
	s.routedFn = s.onRouted
	s.formerRoutedFn = s.onFormerRouted
	s.releasedFn = s.onReleased
	return s
}

// A PUBREC with an error code ends its exchange. Paho for Python sends PUBREL nevertheless, and reports only the code of PUBCOMP to
// its program. A connection therefore remembers the packet identifiers that it has refused, and answers their PUBREL with 0x92.

// idSet is a set of packet identifiers, as a bitmap that stores only the words in use. It stays small after a few refusals, which
// matters when they were for lack of memory, and it never has more than 1,024 words. A nil set is empty.
type idSet struct {
	words smallmap.Map[uint16, uint64]
}

func locateID(pid uint16) (index uint16, bit uint64) { return pid / 64, 1 << (pid % 64) }

func (s *idSet) has(pid uint16) bool {
	if s == nil {
		return false
	}
	index, bit := locateID(pid)
	word, _ := s.words.Get(index)
	return word&bit != 0
}

func (s *idSet) add(pid uint16) {
	index, bit := locateID(pid)
	word, _ := s.words.Get(index)
	s.words.Set(index, word|bit)
}

func (s *idSet) remove(pid uint16) {
	index, bit := locateID(pid)
	word, _ := s.words.Get(index)
	word &^= bit
	if word == 0 {
		s.words.Delete(index)
	} else {
		s.words.Set(index, word)
	}
}

// trackRefusal records whether an acknowledgement refuses a QoS 2 message, and gives the PUBCOMP of such a message its error code.
// It is called when the acknowledgement is encoded, so it sees every kind of refusal, in the order of the client's packets.
// The caller has locked o.mu.
func (o *output) trackRefusal(a *ackSlot) {
	switch {
	case a.kind == packet.TypePubrec && a.reason.Failed():
		if o.refused == nil {
			o.refused = &idSet{}
		}
		o.refused.add(a.pid)
	case !o.refused.has(a.pid):
	case a.kind == packet.TypePubcomp: // the identifier stays in the set, because the client may repeat its PUBREL
		a.reason = packet.PacketIdentifierNotFound
	default: // the client has used the identifier for another PUBLISH
		o.refused.remove(a.pid)
	}
}
