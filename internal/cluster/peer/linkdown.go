package peer

import (
	"fmt"

	"github.com/mqadmin/mqadmin/internal/base/fifo"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// markDown ends the use of a connection. Unacknowledged frames stay in the buffer, move to the
// spool, or fail.
func (l *link) markDown() {
	l.mu.Lock()
	l.state, l.cursor = linkDown, 0
	failed := l.filterBuffer(func(e *queuedFrame) (keep bool, err error) {
		if err := l.errorOnLoss(e); err != nil {
			return false, err
		}
		if spools := l.p.cfg.Spool != nil && l.ctx.Err() == nil; e.msg.QoS == 0 || !spools {
			return true, nil
		}
		if e.seq <= l.writtenSeq {
			l.unconfirmed[e.seq] = *e
		}
		l.spoolFrame(*e)
		return false, nil
	})
	l.mu.Unlock()
	reportFailures(failed)
}

// errorOnLoss returns the error for a frame that was not answered before its connection ended, or
// nil if the frame is kept for the next connection. mu is held.
func (l *link) errorOnLoss(e *queuedFrame) error {
	if e.direct == nil {
		return nil
	}
	volatile := e.direct.Clean || e.msg.QoS == 0
	switch {
	case e.seq > l.writtenSeq && (volatile || e.direct.RefuseIfOffline):
		return ErrLinkDown
	case volatile:
		return ErrUnknownOutcome
	}
	return nil
}

// checkRestart fails the written frames of QoS 0 if the member has restarted since: it may have
// delivered them, but has no record of that.
func (l *link) checkRestart(incarnation uint32) {
	l.mu.Lock()
	var failed []failure
	if l.peerIncarnation != incarnation {
		l.peerIncarnation = incarnation
		failed = l.filterBuffer(func(e *queuedFrame) (bool, error) {
			return e.seq > l.writtenSeq || e.msg.QoS > 0, ErrUnknownOutcome
		})
	}
	l.mu.Unlock()
	reportFailures(failed)
}

// filterBuffer keeps the frames for which fate returns keep. Other frames fail with the error of
// fate; without an error they have moved to the spool, which counts their bytes. Refused frames,
// which wait only for their acknowledgement, are dropped. mu is held.
func (l *link) filterBuffer(fate func(*queuedFrame) (keep bool, err error)) (failed []failure) {
	var kept fifo.Queue[queuedFrame]
	for l.buffer.Len() > 0 {
		e := l.buffer.PopFront()
		if e.reply == nil {
			l.bytes -= e.size
			continue
		}
		keep, err := fate(&e)
		switch {
		case keep:
			kept.Push(e)
		case err != nil:
			l.bytes -= e.size
			failed = append(failed, failure{e.reply, e.msg, err})
		}
	}
	l.buffer = kept
	return failed
}

// failure is a frame whose Reply has to be called once locks are released.
type failure struct {
	reply Reply
	msg   *message.Message
	err   error
}

func reportFailures(failed []failure) {
	for _, f := range failed {
		if r, ok := f.reply.(FailedReply); ok {
			r.Fail(f.msg, f.err)
		} else {
			f.reply.Answer(0, f.err, wake.Waker{})
		}
	}
}

// failAll closes the link and fails all frames. The spool answers for frames inside Spool.Append.
func (l *link) failAll() {
	l.cancel()
	l.mu.Lock()
	l.closed, l.state = true, linkDown
	failed := l.filterBuffer(func(e *queuedFrame) (bool, error) {
		if e.direct != nil && e.seq <= l.writtenSeq {
			return false, fmt.Errorf("%w; %w", ErrClosed, ErrAbandoned)
		}
		return false, ErrClosed
	})
	l.bytes = 0
	l.mu.Unlock()
	reportFailures(failed)
}
