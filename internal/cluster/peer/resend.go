package peer

import (
	"errors"
	"log/slog"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/wake"
)

// This file resends frames that the member refused after their sender was told that they were accepted. That happens
// when the link breaks before the refusal arrives, and the frame moves to the spool.

// resendPause is the time for which a refused frame waits if it cannot be read, or if there is no room for it.
const resendPause = 200 * time.Millisecond

// finishedSeq returns the sequence up to which the spool may delete frames and the member may forget refusals. It stops
// before a frame that is being resent, so that a later process can resend it too. mu is held.
func (l *link) finishedSeq() uint64 {
	seq := l.ackedSeq
	for refused := range l.resending {
		seq = min(seq, refused-1)
	}
	return seq
}

// resendSpooled is resendRefused for a frame of an earlier process, which has to be read from the spool.
func (l *link) resendSpooled(seq uint64) {
	page, err := l.p.cfg.Spool.Read(l.node, seq, 1)
	switch {
	case l.ctx.Err() != nil:
	case err != nil:
		time.AfterFunc(resendPause, func() { l.resendSpooled(seq) })
	case len(page) == 0 || page[0].Seq != seq: // the earlier process has resent it
		l.endResend(seq, nil)
	default:
		if f, err := DecodeSpooled(page[0]); err != nil {
			l.endResend(seq, err)
		} else {
			l.resendRefused(seq, f.toQueued())
		}
	}
}

// resendRefused sends a copy of the refused frame with the sequence seq. The copy is marked as spooled, which obliges the
// member to store the message.
func (l *link) resendRefused(seq uint64, e queuedFrame) {
	if e = e.asSpooled(); e.direct != nil {
		e.direct.RefuseIfOffline = false
	}
	e.owned = false // the spool may still read the message
	e.reply = replyFunc(func(_ Code, err error) {
		switch {
		case l.ctx.Err() != nil: // the original stays in the spool
		case errors.Is(err, ErrBufferFull), errors.Is(err, ErrNotSpooled):
			time.AfterFunc(resendPause, func() { l.resendRefused(seq, e) })
		default:
			l.endResend(seq, err)
		}
	})
	l.send(&e, wake.Waker{})
}

// endResend releases the original of a resent frame. If err is not nil, the frame could not be resent and is lost.
func (l *link) endResend(seq uint64, err error) {
	if err != nil {
		l.p.counters.refused.Inc()
		l.p.log.Error("a message for a session on another node is lost", slog.String("node", l.name()), slog.String("error", err.Error()))
	}
	l.mu.Lock()
	delete(l.resending, seq)
	l.mu.Unlock()
	l.truncateSpool()
}
