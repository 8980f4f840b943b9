package peer

import (
	"context"
	"log/slog"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// OfferSpooled offers the spooled frames for an unreachable node to offer, which has to call done.
// With taken a frame leaves the spool. written reports that the node may have its message. OfferSpooled
// returns at the end of the spool, when the node is reachable again, or when ctx ends; its link stays down
// while a page of frames is offered. ctx must end only when this node stops, because an offer may then be unanswered.
func (p *Port) OfferSpooled(ctx context.Context, node message.NodeID, offer func(f Frame, written bool, done func(taken bool))) {
	l := p.link(node)
	if l == nil || p.cfg.Spool == nil {
		return
	}
	for from, more := uint64(0), true; more; {
		select {
		case l.spoolLock <- struct{}{}:
		default:
			return
		}
		from, more = l.offerPage(ctx, from, offer)
		<-l.spoolLock
	}
}

// AwaitSpooling reports whether the link to a node is down, or there is none. If so, it waits until the frames that were
// sent before the call, and were not acknowledged, have been passed to Spool.Append.
func (p *Port) AwaitSpooling(ctx context.Context, node message.NodeID) bool {
	l := p.link(node)
	if l == nil {
		return true
	}
	l.mu.Lock()
	isDown := l.state == linkDown
	l.mu.Unlock()
	if !isDown {
		return false
	}
	appended := make(chan struct{})
	l.spooling.Add(func() { close(appended) })
	select {
	case <-appended:
	case <-l.ctx.Done(): // the node was removed
	case <-ctx.Done():
		return false
	}
	return true
}

// offerPage offers one page of the spool. It returns the first sequence of the next page, and
// whether there may be one.
func (l *link) offerPage(ctx context.Context, from uint64, offer func(Frame, bool, func(bool))) (next uint64, more bool) {
	page, err := l.p.cfg.Spool.Read(l.node, from, spoolPage)
	if err != nil || l.ctx.Err() != nil {
		l.p.log.Warn("could not read the disk buffer (spool); the shared subscription messages in it will wait until the destination node is reachable again",
			slog.String("node", l.name()), slog.Any("error", err))
		return 0, false
	}
	l.mu.Lock()
	written := max(l.writtenSeq, l.repeatedSeq)
	l.mu.Unlock()
	answers, offered := make(chan struct{}, len(page)), 0
	for _, s := range page {
		next = s.Seq + 1
		f, err := DecodeSpooled(s)
		if _, isMark := f.(*Mark); err != nil || isMark {
			continue
		}
		offered++
		offer(f, s.Seq <= written, func(taken bool) {
			if !taken {
				answers <- struct{}{}
				return
			}
			l.p.cfg.Spool.Replace(l.node, s.Seq, EncodeSpooled(&Mark{}), func(error) { answers <- struct{}{} })
		})
	}
	for range offered {
		select {
		case <-answers:
		case <-ctx.Done():
			return 0, false
		}
	}
	return next, IsFullPage(page, spoolPage)
}
