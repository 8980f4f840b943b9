package session

import (
	"sync"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/netio"
)

// maxAnswers limits the encoded answers that wait for a slow client, in bytes. Beyond it the reader
// waits.
const maxAnswers = 64 << 10

// output is the data for the client: answers to its packets, acknowledgements in the order of its
// PUBLISHes, and messages of its queue.
type output struct {
	pulled  atomic.Pointer[chan struct{}] // signals each pull from the queue to feedRetained; nil without
	payload *[]byte                       // the unwritten rest of a large PUBLISH; nil without. Only the writer uses it

	mu          sync.Mutex // guards the fields below
	space       sync.Cond  // signals room in answers and acks
	answers     []byte
	acks        []*ackSlot        // in the order of the packets; not those in answers
	pubacks     int               // number of PUBACKs in acks
	encodedAcks ackCount          // acknowledgements in answers
	refused     *idSet            // identifiers of refused QoS 2 messages; nil before the first refusal
	attachment  *queue.Attachment // that of conn, from CONNACK on, for other goroutines than the reader
	connackDue  bool              // a CONNECT has no CONNACK yet
	isRefusing  bool              // the connection ends when acks is empty, and the reader waits for that
	closeReason *closeReason      // set when the connection ends: the writer sends the rest, then DISCONNECT, and closes
}

// setConnackDue records that CONNECT has come, so that it is answered before the connection closes.
func (o *output) setConnackDue() {
	o.mu.Lock()
	o.connackDue = true
	o.mu.Unlock()
}

// isConnackDue reports whether a CONNECT has no CONNACK. The result is final once the connection
// ends.
func (o *output) isConnackDue() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.connackDue
}

// sendConnack accepts the client: from then on the writer sends the messages of the queue. If the connection has ended before, the
// client gets the reason of that end instead.
func (c *conn) sendConnack(ack *packet.Connack) (staysOpen bool) {
	o := &c.out
	o.mu.Lock()
	fits, over := true, o.closeReason != nil
	if !over {
		o.answers, fits = packet.AppendLimit(o.answers, c.version, ack, c.maxPacket, true)
		if fits {
			o.connackDue, o.attachment = false, c.attachment
			c.m.count.sent[packet.TypeConnack].inc(c.version, packet.Success)
		}
	}
	o.mu.Unlock()
	if !fits {
		return c.fail(packet.PacketTooLarge, "")
	}
	c.Wake()
	return !over
}

// send encodes answers, which are written together. It waits while a slow client has too many
// unread answers, and calls by.BeforeWait first. The connection
// ends if an answer exceeds the client's maximum packet size even without its optional properties,
// since the client would wait for it forever.
func (c *conn) send(by wake.Waker, packets ...packet.Packet) (staysOpen bool) {
	o := &c.out
	o.mu.Lock()
	for len(o.answers) > maxAnswers && o.closeReason == nil {
		by.BeforeWait()
		o.space.Wait()
	}
	allFit := true
	for _, p := range packets {
		var fits bool
		o.answers, fits = packet.AppendLimit(o.answers, c.version, p, c.maxPacket, c.problemInfo)
		allFit = allFit && fits
	}
	o.mu.Unlock()
	if !allFit {
		return c.fail(packet.PacketTooLarge, "the response exceeds the client's maximum packet size")
	}
	c.Flush()
	return true
}

// writeSize is the number of bytes at which the writer stops collecting and writes.
const writeSize = 32 << 10

// pullSize is the number of packets pulled from the queue at a time.
const pullSize = 64

// scratch is the reusable memory for encoding.
type scratch struct {
	buf  []byte
	outs []queue.Out
	pub  packet.Publish
	sent int // number of PUBLISHes in buf
	// payload belongs to the last PUBLISH in buf, and is written after buf.
	payload []byte
}

var scratchPool = sync.Pool{New: func() any { return &scratch{outs: make([]queue.Out, 0, pullSize)} }}

// AppendData implements netio.Source. A panic ends the connection at once.
func (c *conn) AppendData(b []byte, mayWait bool) (data []byte, next netio.Next) {
	next = netio.End
	isShown := mayWait && c.out.payload == nil && c.showsOutput()
	c.m.runGuarded(c, func() { data, next = c.appendOutput(b, mayWait) })
	if isShown {
		c.keepOutput(data)
	}
	return data, next
}

// OnWritten implements netio.Source.
func (c *conn) OnWritten(n int, err error) {
	c.m.count.bytesSent.Add(n)
	c.bytesSent.Add(uint64(n))
	if c.isIntercepted() {
		c.showOutput(err)
	}
	if err != nil {
		c.terminate(closeReason{code: packet.UnspecifiedError, cause: connectionLost})
	}
}

// appendOutput encodes the answers, and messages of the queue until the write is large enough.
func (c *conn) appendOutput(b []byte, mayWait bool) ([]byte, netio.Next) {
	if !mayWait && c.hasToWaitForOutput() {
		return b, netio.More
	}
	if c.out.payload != nil {
		return c.out.appendPayloadPart(b), netio.More
	}
	s := scratchPool.Get().(*scratch)
	s.buf, s.sent = b, 0
	used := 0 // of s.outs
	defer func() {
		clear(s.outs[:used])
		s.buf, s.payload = nil, nil
		s.pub = packet.Publish{}
		scratchPool.Put(s)
	}()
	att, reason := c.gatherAnswers(s)
	hasMore := att != nil
	for hasMore && reason == nil && len(s.buf) < writeSize {
		isComplete := true
		if mayWait {
			s.outs = att.Pull(s.outs[:0], pullSize)
		} else {
			s.outs, isComplete = att.TryPull(s.outs[:0], pullSize)
		}
		used = max(used, len(s.outs))
		for i := range s.outs {
			c.encodeMessage(s, &s.outs[i], att, i == len(s.outs)-1)
		}
		if s.payload != nil {
			c.out.payload = new(s.payload)
			break
		}
		if len(s.outs) < pullSize {
			hasMore = !isComplete
			break
		}
	}
	if s.sent > 0 {
		c.m.count.publishSent[c.versionIndex()].Add(s.sent)
		c.sent.Add(uint64(s.sent))
	}
	if f := c.out.pulled.Load(); f != nil {
		latch.Signal(*f)
	}
	if reason != nil {
		c.encodeEnd(s, reason, att != nil)
		if c.mustLinger() {
			return s.buf, netio.Last
		}
		return s.buf, netio.End
	}
	if t := c.m.tracer.Load(); t != nil {
		c.traceSent(*t, s.buf)
	}
	if hasMore {
		return s.buf, netio.More
	}
	return s.buf, netio.Done
}

// hasToWaitForOutput reports whether writing may have to wait: for the last packet to be written,
// or for a plugin.
func (c *conn) hasToWaitForOutput() bool {
	o := &c.out
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closeReason != nil || c.showsOutput() {
		return true
	}
	return o.attachment != nil && c.listener.Chain.MayWait(hook.PointOnDeliver)
}

// gatherAnswers moves the waiting answers and the completed acknowledgements to s.buf.
func (c *conn) gatherAnswers(s *scratch) (*queue.Attachment, *closeReason) {
	o := &c.out
	o.mu.Lock()
	defer o.mu.Unlock()
	s.buf = append(s.buf, o.answers...)
	o.answers = o.answers[:0]
	if cap(o.answers) > 512 {
		o.answers = nil
	}
	o.encodedAcks = ackCount{}
	if len(o.acks) > 0 && c.listener.AcksOutOfOrder {
		o.putDoneAcksFirst()
	}
	n := 0
	for n < len(o.acks) && o.acks[n].state.Load() == ackDone {
		a := o.acks[n]
		s.buf = c.encodeAck(s.buf, a)
		if a.kind == packet.TypePuback {
			o.pubacks--
		}
		o.acks[n] = nil
		n++
		a.reset()
		c.m.ackSlots.Put(a)
	}
	o.acks = o.acks[n:]
	if len(o.acks) == 0 {
		o.acks = nil
	}
	o.space.Broadcast()
	return o.attachment, o.closeReason
}

// putDoneAcksFirst lets the answers to a producer pass those of its parked jobs. The caller has locked o.mu.
func (o *output) putDoneAcksFirst() {
	done := 0
	for i, a := range o.acks {
		if a.state.Load() == ackDone {
			o.acks[done], o.acks[i] = a, o.acks[done]
			done++
		}
	}
}

func (c *conn) encodeAck(b []byte, a *ackSlot) []byte {
	if a.silent {
		return b
	}
	c.out.trackRefusal(a)
	c.m.count.sent[a.kind].inc(c.version, a.reason)
	if a.text == "" {
		return packet.AppendAck(b, c.version, a.kind, a.pid, a.reason)
	}
	b, _ = packet.AppendLimit(b, c.version, &packet.Ack{Kind: a.kind, PacketID: a.pid, Reason: a.reason, ReasonString: a.text},
		c.maxPacket, c.problemInfo)
	return b
}

// encodeEnd appends the last packet, with the reason of the end, if the client should get it.
// connected: CONNACK was sent.
func (c *conn) encodeEnd(s *scratch, e *closeReason, connected bool) {
	switch {
	case !e.notify:
	case c.out.isConnackDue():
		r := packet.ServerReason(packet.TypeConnack, e.code, packet.ServerUnavailable)
		s.buf, _ = packet.AppendLimit(s.buf, c.version, &packet.Connack{
			Reason: r, ReasonString: e.text, ServerReference: e.serverReference,
		}, c.maxPacket, c.problemInfo)
		c.m.count.sent[packet.TypeConnack].inc(c.version, r)
	case connected && c.version == packet.V5:
		r := packet.ServerReason(packet.TypeDisconnect, e.code, packet.UnspecifiedError)
		s.buf, _ = packet.AppendLimit(s.buf, c.version, &packet.Disconnect{
			Reason: r, ReasonString: e.text, ServerReference: e.serverReference,
		}, c.maxPacket, c.problemInfo)
		c.m.count.sent[packet.TypeDisconnect].inc(c.version, r)
	}
	if t := c.m.tracer.Load(); t != nil {
		c.traceSent(*t, s.buf)
		c.traceClose(*t, e)
	}
}
