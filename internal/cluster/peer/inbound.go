package peer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/netio"
)

// inboundLink is the receiving end of one connection of another node's link. Whatever has to outlive the connection is in sender.
type inboundLink struct {
	p        *Port
	conn     *conn
	frames   *frameReader
	sender   *sender
	finished latch.Latch // closed when the Receiver gets no further frame of the connection

	lastReceived lastData
	// consumedArrival is the result of BelowTLS.ArrivedAt when the reader began to wait for the next frame.
	consumedArrival monotonic.Atomic

	// Used only by the reader.

	round        netio.Round
	decoder      frameDecoder
	decompressor decompressor
	burst        burst
	frameCount   int // received frames

	// Guarded by the lock of the sender.

	ackSent     uint64 // the last acknowledgement on this connection
	refusedSent int    // how many of sender.refusals were written to this connection
}

// serveLink receives the frames of a member until the connection fails.
func (p *Port) serveLink(c *conn) {
	defer c.abort()
	select {
	case <-p.receiverReady:
	case <-time.After(p.cfg.HandshakeTimeout):
		return
	case <-c.ctx.Done():
		return
	}
	// The hello and the first frame each take a round trip, which can be longer than keepAlive.
	in := &inboundLink{p: p, conn: c, frames: newFrameReader(c, p.cfg.MaxFrame, p.cfg.HandshakeTimeout, p.counters.received)}
	in.decoder.payloads, in.decoder.from = &p.payloads, c.peer.Node
	in.frames.lastReceived, in.frames.arrivedAt = &in.lastReceived, c.below.ArrivedAt
	defer in.finished.Close()
	err := in.answerHello()
	context.AfterFunc(c.ctx, p.changes.Wake)
	if err == nil {
		p.changes.Wake()
		w := newLinkWriter(c, in.encodeAnswers)
		c.below.Start(&in.round, &w.Writer)
		in.sender.writer.Store(w)
		err = w.exchangeFrames(in.readFrames)
		if p.cfg.OnUnheard != nil {
			p.callbacks.Add(func() { p.cfg.OnUnheard(c.peer.Node) })
		}
	}
	p.log.Debug("link from a node ended", slog.Any("node", c.peer), slog.Any("error", err))
}

// answerHello reads the hello of the sender, ends its previous connection, and answers with the
// last received sequence.
func (in *inboundLink) answerHello() error {
	var start, confirmed uint64
	if err := in.frames.readNumbers(typeHello, &start, &confirmed); err != nil {
		return err
	}
	for former := in.p.assignSender(in, start); former != nil; former = in.p.assignSender(in, start) {
		former.conn.abort()
		select {
		case <-former.finished.Done():
		case <-time.After(in.p.cfg.HandshakeTimeout): // the attempts of the node to connect must not pile up behind one frame
			return errors.New("an earlier message from the same node is still being processed")
		}
	}
	in.confirmRefusals(confirmed)
	if l := in.p.link(in.conn.peer.Node); l != nil {
		latch.Signal(l.retryNow)
	}
	_, err := in.conn.Write(appendNumbers(nil, typeWelcome, in.sender.receivedSeq))
	return err
}

// findInbound returns the last connection from a node, or nil.
func (p *Port) findInbound(node message.NodeID) *inboundLink {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s := p.senders[node]; s != nil {
		return s.current
	}
	return nil
}

// readFrames receives frames until the connection fails.
func (in *inboundLink) readFrames() error {
	defer in.round.Yield()
	defer in.deliverBurst()
	for {
		if !in.frames.hasNext() {
			in.consumedArrival.Store(in.conn.below.ArrivedAt())
			in.deliverBurst()
			in.decompressor.release()
		}
		typ, b, err := in.frames.next()
		if err != nil {
			return err
		}
		in.frames.maxSilence = keepAlive
		f := fields.Reader{Rest: b}
		n := f.Number()
		if f.Err != nil {
			return fmt.Errorf("a message from another node has no sequence number: %w", ErrProtocol)
		}
		switch typ {
		case typePublish, typeAddressed, typeDirect, typeEnvelope, typeReference:
			if err := in.acceptFrame(typ, n, f.Rest); err != nil {
				return err
			}
		case typeCompressed:
			// The history also needs the frames that acceptFrame drops.
			header, err := in.decompressor.expand(f.Rest, in.p.cfg.MaxFrame)
			if err != nil {
				return err
			}
			if err := in.acceptFrame(typ, n, header); err != nil {
				return err
			}
		case typePing:
			in.confirmRefusals(n)
			in.sender.writer.wake(wake.Waker{}) // a ping also requests postponed acknowledgements
		default:
			return fmt.Errorf("frame of type %d: %w", typ, ErrProtocol)
		}
	}
}

// framesPerRound is the number of frames after which the round writes to the sessions, so that a
// burst does not overflow a queue before its client could receive messages.
const framesPerRound = 512

// acceptFrame delivers a frame to the receiver, unless it is a duplicate. If the unanswered frames
// exceed receiveWindow, it waits for answers.
func (in *inboundLink) acceptFrame(typ byte, seq uint64, b []byte) error {
	s := in.sender
	if seq <= s.receivedSeq || in.p.ignoresFrames.Load() {
		return nil
	}
	s.receivedSeq = seq
	in.frameCount++
	if in.frameCount%framesPerRound == 0 {
		in.deliverBurst()
		in.round.Flush()
		in.round.Begin(&s.writer.Load().Writer)
	}
	at, isWindowFull := s.addFrame(seq, len(b))
	in.deliverFrame(at, typ, b)
	if !isWindowFull {
		return nil
	}
	in.deliverBurst()
	in.round.Yield()
	for s.isWindowFull() {
		select {
		case <-s.windowFreed:
		case <-in.conn.ctx.Done():
			return net.ErrClosed
		}
	}
	return nil
}

// deliverFrame decodes a frame and passes it to the receiver, which may end the round and wait
// before it answers.
func (in *inboundLink) deliverFrame(at *receivedFrame, typ byte, b []byte) {
	frame, err := in.decoder.decode(typ, b)
	if errors.Is(err, errNoPayload) {
		at.answer(CodeNoPayload)
		return
	}
	if err != nil {
		in.p.log.Error("refusing an unreadable message from another node",
			slog.Any("node", in.conn.peer), slog.String("error", err.Error()))
		at.answer(CodeError)
		return
	}
	switch f := frame.(type) {
	case *Publish:
		f.Waker, at.isAwaited = in.round.Waker(), f.Message.QoS > 0 || f.Message.Topic == ""
	case *Envelope:
		at.isAwaited = f.Message != nil
		in.addToBurst(f, at.answerFunc)
		return
	case *Direct:
		f.Waker, at.isAwaited = in.round.Waker(), f.Message.QoS > 0
	}
	in.deliverBurst()
	in.p.receiver.Receive(in.p.ctx, in.conn.peer, frame, at.answerFunc)
}

// The sender does not wait for acknowledgements of QoS 0, so they are written once per ackBytes,
// or after ackDelay.
const (
	ackBytes = 256 << 10
	ackDelay = 20 * time.Millisecond
)

// encodeAnswers encodes the next answers. Without any it encodes a ping, which shows the sender that
// this node is running even while reading is paused. A ping also carries the progress of the sender's large requests.
func (in *inboundLink) encodeAnswers(b []byte, isPingDue bool) (_ []byte, more bool) {
	b = in.appendAnswers(b)
	if !isPingDue {
		return b, false
	}
	if arriving, before := in.listArriving(), len(b); before == 0 || len(arriving) > 0 {
		b = appendNumbers(b, typePing, append([]uint64{0}, arriving...)...)
		in.p.counters.sent.Add(len(b) - before)
	}
	return b, false
}

// appendAnswers appends the answers that were not yet sent on this connection. Refusals precede
// the acknowledgement that covers them.
func (in *inboundLink) appendAnswers(b []byte) []byte {
	s := in.sender
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range s.refusals[in.refusedSent:] {
		b = appendNumbers(b, typeOutcome, a.seq, uint64(a.code))
	}
	in.refusedSent = len(s.refusals)
	s.isAwaited = false
	s.unackedBytes = 0
	if s.ackedSeq > in.ackSent {
		in.ackSent = s.ackedSeq
		b = appendNumbers(b, typeAck, in.ackSent)
	}
	in.p.counters.sent.Add(len(b))
	return b
}

// confirmRefusals deletes the refusals up to seq: the sender has received them, because they precede
// the acknowledgement that it confirms.
func (in *inboundLink) confirmRefusals(seq uint64) {
	s := in.sender
	s.mu.Lock()
	defer s.mu.Unlock()
	before := len(s.refusals)
	s.refusals = slices.DeleteFunc(s.refusals, func(a refusal) bool { return a.seq <= seq })
	in.refusedSent = max(0, in.refusedSent-before+len(s.refusals))
}

// Envelopes that arrive together, and the acknowledgements of such envelopes, are passed on together. The code above the link
// then needs one transaction for each burst. No frame ever waits for another one to arrive.

// ReceivedEnvelope is an Envelope from another node. Done is as in Receiver.Receive.
type ReceivedEnvelope struct {
	Header  []byte
	Message *message.Message
	Done    func(Code)
}

// BurstReply is a Reply that can take the acknowledgements of several frames at once.
type BurstReply interface {
	Reply
	// AcceptBurst replaces Answer with CodeAccepted for the first n replies. The list begins with this one, and n is at least 1.
	AcceptBurst(replies []Reply, w wake.Waker) (n int)
}

// The limits of a burst of envelopes. The size matters because a short frame may refer to a large payload.
const (
	maxBurst      = 64
	maxBurstBytes = frameBufferSize
)

// burst has the decoded envelopes that the Receiver has not got yet. Their headers are in the buffer of the frameReader or of the
// decompressor, so the burst has to end before the next read from the connection.
type burst struct {
	envelopes []ReceivedEnvelope
	bytes     int // of the payloads
}

func (in *inboundLink) addToBurst(f *Envelope, done func(Code)) {
	b := &in.burst
	b.envelopes = append(b.envelopes, ReceivedEnvelope{Header: f.Header, Message: f.Message, Done: done})
	if f.Message != nil {
		b.bytes += len(f.Message.Payload)
	}
	if len(b.envelopes) == maxBurst || b.bytes >= maxBurstBytes {
		in.deliverBurst()
	}
}

func (in *inboundLink) deliverBurst() {
	b := &in.burst
	if len(b.envelopes) == 0 {
		return
	}
	in.p.receiver.ReceiveEnvelopes(in.conn.peer, b.envelopes, in.round.Waker())
	clear(b.envelopes)
	b.envelopes, b.bytes = b.envelopes[:0], 0
}

// acceptAll answers the frames that one acknowledgement covers.
func acceptAll(replies []Reply, w wake.Waker) {
	for len(replies) > 0 {
		n := 1
		if first, ok := replies[0].(BurstReply); ok {
			n = first.AcceptBurst(replies, w)
		} else {
			replies[0].Answer(CodeAccepted, nil, w)
		}
		replies = replies[n:]
	}
}
