package peer

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/netio"
)

// errNoAck ends the connection to a member that is running but does not acknowledge frames.
var errNoAck = errors.New("no acknowledgement within link_ack_timeout")

// encodeBatch encodes the next frames. Pings are also sent under load: they carry ackedSeq, which lets the member forget refusals.
func (l *link) encodeBatch(b []byte, isPingDue bool) (_ []byte, more bool) {
	l.mu.Lock()
	b = l.encodeBuffered(b)
	more = l.cursor < l.buffer.Len()
	if isPingDue {
		b = appendNumbers(b, typePing, l.ackedSeq)
	}
	l.mu.Unlock()
	if len(b) > 0 {
		l.p.counters.sent.Add(len(b))
		l.p.counters.writeSizes.Observe(int64(len(b)))
	}
	return b, more
}

// encodeBuffered encodes frames from the buffer, up to about maxBatch. The caller has locked mu.
func (l *link) encodeBuffered(b []byte) []byte {
	for l.cursor < l.buffer.Len() && len(b) < maxBatch {
		e := l.buffer.At(l.cursor)
		l.recordWritten(e.seq)
		if e.hasReusablePayload() { // the member may name it in the log for its replica
			l.p.cfg.Bodies.KeepMessage(e.msg)
		}
		b, l.cursor = e.appendTo(b, &l.compressor), l.cursor+1
	}
	l.startAckTiming()
	if !l.ackRequested && l.bytes > l.p.BufferSize()/2 {
		l.ackRequested = true
		b = appendNumbers(b, typePing, l.ackedSeq) // the member answers at once
	}
	return b
}

// startAckTiming starts to time the acknowledgement of the encoded frames, unless another one is
// being timed. The caller has locked mu.
func (l *link) startAckTiming() {
	if l.timedSeq == 0 && l.sentSeq > l.ackedSeq {
		l.timedSeq, l.timedFrom = l.sentSeq, time.Now()
	}
}

// recordWritten updates the written sequences. AckTimeout starts with the first frame that awaits
// an acknowledgement. The caller has locked mu.
func (l *link) recordWritten(seq uint64) {
	if l.sentSeq <= l.ackedSeq {
		l.ackWaitSince = time.Now()
	}
	l.sentSeq = max(l.sentSeq, seq)
	l.writtenSeq = max(l.writtenSeq, seq)
}

// readAnswers reads acknowledgements and refusals until the connection fails. The member sends
// data several times per KeepAlive, so AckTimeout is checked here, even while a write hangs.
func (l *link) readAnswers(answers *frameReader) error {
	var replies []Reply
	for {
		typ, b, err := answers.next()
		if err != nil {
			return err
		}
		var n, v uint64
		switch typ {
		case typeAck:
			if err := decodeNumbers(b, &n); err != nil {
				return err
			}
			replies, err = l.removeAcked(n, replies[:0])
			if err != nil {
				return err
			}
			acceptAll(replies, l.readRound.Waker())
			clear(replies)
		case typeOutcome:
			if err := decodeNumbers(b, &n, &v); err != nil {
				return err
			}
			if reply := l.takeRefused(n, Code(v)); reply != nil {
				reply.Answer(Code(v), nil, l.readRound.Waker())
			}
		case typePing:
			l.recordProgress(b)
		default:
			return fmt.Errorf("answer of type %d: %w", typ, ErrProtocol)
		}
		if l.isAckOverdue() {
			return errNoAck
		}
	}
}

// removeAcked removes the frames up to seq from the buffer and returns their replies.
func (l *link) removeAcked(seq uint64, replies []Reply) ([]Reply, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if seq > l.sentSeq {
		return replies, fmt.Errorf("the other node acknowledged message number %d, but the last message sent was number %d: %w",
			seq, l.sentSeq, ErrProtocol)
	}
	if seq <= l.ackedSeq {
		return replies, nil
	}
	l.ackedSeq, l.ackRequested = seq, false
	l.ackWaitSince = time.Now()
	if l.timedSeq != 0 && seq >= l.timedSeq {
		l.lastAckMicros.Store(l.ackWaitSince.Sub(l.timedFrom).Microseconds())
		l.ackTimes.Observe(l.lastAckMicros.Load())
		l.timedSeq = 0
	}
	for l.cursor > 0 && l.buffer.At(0).seq <= seq {
		acked := l.buffer.PopFront()
		l.cursor--
		l.bytes -= acked.size
		if acked.owned {
			acked.msg.Release()
		}
		if acked.reply != nil {
			replies = append(replies, acked.reply)
		}
	}
	return replies, nil
}

// takeRefused returns the reply of a refused frame, at most once. The frame stays in the buffer until it is acknowledged.
func (l *link) takeRefused(n uint64, code Code) Reply {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.cursor {
		if e := l.buffer.At(i); e.seq == n {
			if code == CodeNoPayload {
				l.sent.forget(e.msg.ID, n)
				l.p.cfg.Bodies.RecordMiss()
			}
			reply := e.reply
			e.reply = nil
			return reply
		}
	}
	return nil
}

// isAckOverdue reports whether frames await an acknowledgement and AckTimeout has passed without
// progress.
func (l *link) isAckOverdue() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sentSeq > l.ackedSeq && time.Since(l.ackWaitSince) > l.p.cfg.AckTimeout
}

const (
	// maxKeptBuffer is the largest memory for encoded frames that is used again, in bytes.
	maxKeptBuffer = 1 << 20
	// pingInterval is the time between two pings: less than a third of keepAlive.
	pingInterval = 300 * time.Millisecond
)

// encodeFunc appends the next frames to b, and a ping if it is due. It reports whether further frames are waiting.
type encodeFunc func(b []byte, isPingDue bool) (_ []byte, more bool)

// linkWriter writes the frames of one end of a link, until the connection is closed.
type linkWriter struct {
	netio.Writer
	conn      *conn
	encode    encodeFunc
	frames    []byte // memory for encode
	isPingDue atomic.Bool
	err       error // why the connection has failed; valid after Finished
}

func newLinkWriter(c *conn, encode encodeFunc) *linkWriter {
	w := &linkWriter{conn: c, encode: encode}
	w.Init(w, c.below.Conn)
	return w
}

// exchangeFrames writes frames, and reads with read, until one of both fails. It closes the
// connection.
func (w *linkWriter) exchangeFrames(read func() error) error {
	w.isPingDue.Store(true) // the other end has been waiting for a round trip already
	w.Wake()
	go w.ping()
	err := read()
	w.conn.abort()
	<-w.Finished()
	if w.err != nil && !errors.Is(err, errNoAck) {
		err = errors.Join(w.err, err)
	}
	return err
}

// ping requests pings until the connection is closed, and then the end of the writer.
func (w *linkWriter) ping() {
	for cadence.Sleep(w.conn.ctx, pingInterval) {
		w.isPingDue.Store(true)
		w.Push()
	}
	w.Push()
}

// AppendData implements netio.Source: it returns the next frames, encrypted.
func (w *linkWriter) AppendData(b []byte, _ bool) ([]byte, netio.Next) {
	if w.conn.ctx.Err() != nil {
		return b, netio.End
	}
	var err error
	frames, more := w.encode(w.frames[:0], w.isPingDue.Swap(false))
	if len(frames) > 0 {
		_, err = w.conn.Write(frames)
	}
	w.frames = frames
	if cap(frames) > maxKeptBuffer {
		w.frames = nil
	}
	b = w.conn.below.TakeWritten(b)
	switch {
	case err != nil:
		w.OnWritten(0, err)
	case more:
		return b, netio.More
	}
	return b, netio.Done
}

// OnWritten implements netio.Source. An error closes the connection.
func (w *linkWriter) OnWritten(_ int, err error) {
	if err != nil && w.err == nil {
		w.err = err
		w.conn.abort()
	}
}

// currentWriter is the writer of the present connection of a link, if there is one.
type currentWriter struct{ atomic.Pointer[linkWriter] }

// wake lets the waiting frames be written, at once or at the end of the round to which by belongs.
func (c *currentWriter) wake(by wake.Waker) {
	if w := c.Load(); w != nil {
		by.Wake(w)
	}
}
