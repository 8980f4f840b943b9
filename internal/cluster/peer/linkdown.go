package peer

import (
	"github.com/mqadmin/mqadmin/internal/base/fifo"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// markDown ends the use of a connection. Unacknowledged frames fail, or stay in the buffer for the next connection.
func (l *link) markDown() {
	var early []failure
	l.mu.Lock()
	l.isConnected.Store(false)
	l.cursor = 0
	l.sent, l.compressor = sentPayloads{}, compressor{}
	failed := l.filterBuffer(func(e *queuedFrame) (keep bool, err error) {
		switch {
		case e.keepsPlace:
			early = append(early, failure{reply: e.answerEarly().reply, err: ErrUnknownOutcome})
		case e.needsConnection() && e.seq > l.writtenSeq:
			return false, ErrLinkDown
		case e.needsConnection():
			return false, ErrUnknownOutcome
		case e.msg.QoS > 0 && l.ctx.Err() == nil:
			early = append(early, e.answerEarly())
		}
		return true, nil
	})
	l.mu.Unlock()
	reportFailures(append(failed, early...)...)
}

// needsConnection reports whether the frame fails with its connection, because its sender has another way for it.
func (e *queuedFrame) needsConnection() bool {
	return e.frameType == typeDirect || e.isEnvelope()
}

// answerEarly detaches the reply from a frame that waits for the next connection, and returns it with a nil error, which stands for
// CodeAccepted. The frame stays in the buffer. Its publisher would otherwise wait for as long as the member is down.
func (e *queuedFrame) answerEarly() failure {
	f := failure{reply: e.reply}
	e.reply = ReplyFunc(nil)
	return f
}

// checkRestart fails the written frames if the member has restarted since: it may have
// delivered them, but has no record of that.
func (l *link) checkRestart(incarnation uint32) {
	l.mu.Lock()
	var failed []failure
	if l.peerIncarnation != incarnation {
		l.peerIncarnation = incarnation
		failed = l.filterBuffer(func(e *queuedFrame) (bool, error) {
			return e.seq > l.writtenSeq, ErrUnknownOutcome
		})
	}
	l.mu.Unlock()
	reportFailures(failed...)
}

// filterBuffer keeps the frames for which fate returns keep. Other frames fail with the error of fate. Refused frames, which wait
// only for their acknowledgement, are dropped. The caller has locked mu.
func (l *link) filterBuffer(fate func(*queuedFrame) (keep bool, err error)) (failed []failure) {
	var kept fifo.Queue[queuedFrame]
	for l.buffer.Len() > 0 {
		e := l.buffer.PopFront()
		if e.reply == nil {
			l.bytes -= e.size
			continue
		}
		if keep, err := fate(&e); keep {
			kept.Push(e)
		} else {
			l.bytes -= e.size
			failed = append(failed, failure{e.reply, e.msg, err})
		}
	}
	l.buffer = kept
	return failed
}

// failure is a Reply that has to be called once the locks are released. err is nil for the result of answerEarly.
type failure struct {
	reply Reply
	msg   *message.Message
	err   error
}

func reportFailures(failed ...failure) {
	for _, f := range failed {
		if r, ok := f.reply.(FailedReply); ok {
			r.Fail(f.msg, f.err)
		} else {
			f.reply.Answer(0, f.err, wake.Waker{})
		}
	}
}

// failAll fails all frames. ctx has ended, so no further one is queued.
func (l *link) failAll() {
	l.mu.Lock()
	failed := l.filterBuffer(func(*queuedFrame) (bool, error) { return false, ErrClosed })
	l.mu.Unlock()
	reportFailures(failed...)
}
