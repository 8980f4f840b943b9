package peer

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/wake"
)

// isSpooling reports whether frames of QoS ≥ 1 go into the spool. mu is held.
func (l *link) isSpooling() bool {
	return l.p.cfg.Spool != nil && (l.state == linkDown || l.state == linkDraining)
}

// spoolFrame appends a frame to the spool, after all earlier ones and without mu, which is held.
func (l *link) spoolFrame(e queuedFrame) {
	l.spoolMax = max(l.spoolMax, e.seq)
	l.spoolPending++
	l.spooling.Add(func() {
		if l.ctx.Err() != nil {
			l.onSpooled(e, ErrClosed)
			return
		}
		began := time.Now()
		l.p.cfg.Spool.Append(l.node, e.seq, encodeSpoolRecord(e), func(err error) {
			l.p.counters.spoolTimes.Since(began)
			l.onSpooled(e, err)
		})
	})
}

// onSpooled is called when one append has finished.
func (l *link) onSpooled(e queuedFrame, err error) {
	l.mu.Lock()
	l.bytes -= e.size
	if l.closed {
		l.bytes = 0
	}
	l.spoolPending--
	if err != nil {
		err = fmt.Errorf("%w for node %s: %w", ErrNotSpooled, l.node, err)
		if _, wasWritten := l.unconfirmed[e.seq]; wasWritten && e.direct != nil {
			err = fmt.Errorf("%w; %w", err, ErrAbandoned)
		}
		delete(l.unconfirmed, e.seq) // the sender gets the error, so a late refusal needs no second copy
	}
	l.mu.Unlock()
	e.reply.Answer(CodeAccepted, err, wake.Waker{})
	l.writer.wake(wake.Waker{})
}

// encodeSpooled appends a page of the spool to b, and between them the frames of the buffer that
// are never spooled, in the order of sequences. idle reports that no append was
// running before the read. wait is true when there is nothing to write until the writer is woken.
func (l *link) encodeSpooled(b []byte, from uint64, idle bool) (_ []byte, wait bool, err error) {
	page, err := l.p.cfg.Spool.Read(l.node, from, spoolPage)
	if err != nil {
		return b, false, fmt.Errorf("could not read the messages stored on disk for node %s: %w", l.node, err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	defer l.startAckProbe()
	for _, s := range page {
		if len(b) >= maxBatch {
			return b, false, nil
		}
		for l.cursor < l.buffer.Len() {
			e := l.buffer.At(l.cursor)
			if e.seq > s.Seq {
				break
			}
			b = l.encodeFrame(b, e)
			l.cursor++
		}
		l.spoolNext = s.Seq + 1
		l.spoolMax = max(l.spoolMax, s.Seq)
		if b, err = appendSpooled(b, s); err != nil {
			l.p.log.Error("skipping an unreadable message in the disk buffer (spool) for another node", slog.String("error", err.Error()))
			continue
		}
		l.recordWritten(s.Seq)
	}
	switch {
	case IsFullPage(page, spoolPage):
	case l.state == linkDraining:
		l.state = linkClosing
	case len(page) == 0 && idle:
		l.state = linkLive
	case len(page) == 0:
		return b, true, nil
	}
	return b, false, nil
}

// truncateSpool deletes finished frames from the spool, if it may hold any.
func (l *link) truncateSpool() {
	if l.p.cfg.Spool == nil {
		return
	}
	l.mu.Lock()
	upTo, due := l.finishedSeq(), l.spoolMax != 0
	if due && l.state == linkLive && upTo >= l.spoolMax {
		l.spoolMax = 0
	}
	l.mu.Unlock()
	if !due {
		return
	}
	l.spooling.Add(func() { // behind the append of a frame that is sent again
		if l.ctx.Err() != nil {
			return
		}
		if err := l.p.cfg.Spool.Truncate(l.node, upTo); err != nil {
			l.p.log.Error("spool cannot be truncated", slog.String("node", l.node.String()), slog.String("error", err.Error()))
		}
	})
}
