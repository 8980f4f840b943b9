package peer

import (
	"context"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
)

// A stopping node calls StopReceiving and then AwaitRest, so that both sides know the outcome of every frame.

// restPoll is the time between two checks of AwaitRest.
const restPoll = 5 * time.Millisecond

// StopReceiving makes the port ignore all further frames. Their senders keep them.
func (p *Port) StopReceiving() { p.ignoresFrames.Store(true) }

// AwaitRest waits until this node has answered all received frames, and its own frames are answered. It does
// not wait for the answers of nodes that have announced their stop.
func (p *Port) AwaitRest(ctx context.Context) error {
	isBusy := func(l *link) bool { return !l.hasAnnouncedStop.Load() && (p.owesAnswers(l) || l.awaitsAnswers()) }
	if !cadence.Await(ctx, restPoll, func() bool { return len(p.findMembers(isBusy)) == 0 }) {
		return ctx.Err()
	}
	return nil
}

// owesAnswers reports whether the member of a connected link waits for an answer of this node.
func (p *Port) owesAnswers(l *link) bool {
	in := p.findInbound(l.node)
	if in == nil || in.conn.ctx.Err() != nil || !l.isUp() {
		return false
	}
	in.sender.mu.Lock()
	defer in.sender.mu.Unlock()
	return in.sender.pending.Len() > 0 || in.ackSent < in.sender.ackedSeq
}

func (l *link) awaitsAnswers() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.isUp() && (l.buffer.Len() > 0 || l.ackedSeq < l.sentSeq)
}
