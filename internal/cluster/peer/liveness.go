package peer

import (
	"context"
	"errors"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/cluster/liveness"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// StateOf says whether another member is running and reachable. A node that is not a member is liveness.Unreachable.
func (p *Port) StateOf(node message.NodeID) liveness.State {
	l := p.link(node)
	if l == nil {
		return liveness.Unreachable
	}
	return liveness.Judge(liveness.Signs{
		HasLink: l.isUp(), IsAnswering: l.lastReceived.isRecent(), IsHeard: p.IsHeard(node), IsRefusing: l.hasEnded.Load(),
		HasAnnouncedStop: l.hasAnnouncedStop.Load(), IsDeclaredDown: p.cfg.IsDeclaredDown != nil && p.cfg.IsDeclaredDown(node),
	})
}

// IsUp equals StateOf(node).HasLink(), and is cheap enough for each message. Do not combine it with other signs.
func (p *Port) IsUp(node message.NodeID) bool {
	l := p.link(node)
	return l != nil && l.isUp()
}

// IsHeard reports whether the link from a node to this one works. It is for callers that ask about the direction of a cut.
func (p *Port) IsHeard(node message.NodeID) bool {
	in := p.findInbound(node)
	return in != nil && in.conn.ctx.Err() == nil && in.lastReceived.isRecent()
}

// IsRefusing reports whether the watch has shown that the process of a member has ended, and its host still refuses connections.
// Unlike an announced stop, that ends when the member starts again behind a cut.
func (p *Port) IsRefusing(node message.NodeID) bool {
	l := p.link(node)
	return l != nil && l.hasEnded.Load()
}

// RecordStop records that a member has announced its stop. That lasts until its link comes up again.
func (p *Port) RecordStop(node message.NodeID) {
	if l := p.link(node); l != nil {
		l.hasAnnouncedStop.Store(true)
	}
}

// HasAnnouncedStop reports whether the present or the coming absence of a member is planned.
func (p *Port) HasAnnouncedStop(node message.NodeID) bool {
	l := p.link(node)
	return l != nil && l.hasAnnouncedStop.Load()
}

// ExplainLink returns why the link to a member is down: the error of the last attempt to connect, or of the last connection. It
// returns nil if the link is up, and before the first attempt has ended.
func (p *Port) ExplainLink(node message.NodeID) error {
	l := p.link(node)
	if l == nil || l.isUp() {
		return nil
	}
	if err := l.lastFailure.Load(); err != nil {
		return *err
	}
	return nil
}

// FindWrongNode returns the node that has answered instead of the expected one, if err is ErrWrongNode.
func FindWrongNode(err error) (Identity, bool) {
	if e, ok := errors.AsType[*refusedError](err); ok && errors.Is(e, ErrWrongNode) {
		return e.other, true
	}
	return Identity{}, false
}

var (
	errIsolated  = errors.New("this node has disconnected from the cluster because its disk does not respond or is full")
	errWithdrawn = errors.New("this node has closed its links until it can reach all running nodes again")
)

// SetIsolated closes all connections and refuses new ones, or ends that. To the other nodes it is a netsplit.
func (p *Port) SetIsolated(isIsolated bool) {
	p.isIsolated.Store(isIsolated)
	p.closeConns(p.isStale)
}

// SetWithdrawn closes all connections, and then allows only calls, or ends that. The other nodes take a withdrawn node for down, and
// take over its work. It uses the calls to find out when it can return.
func (p *Port) SetWithdrawn(isWithdrawn bool) {
	if p.isWithdrawn.Swap(isWithdrawn) == isWithdrawn {
		return
	}
	if isWithdrawn { // first, so that no open call can tell the leader that the second copy is now behind
		p.closeConns(func(c *conn) bool { return c.kind == KindGRPC && c.isDialled })
	}
	p.closeConns(p.isStale)
	for _, l := range *p.links.Load() {
		latch.Signal(l.retryNow)
	}
}

// dialState says whether this node can open TCP connections to a member.
type dialState = uint32

const (
	dialWorks dialState = iota
	// dialPending: the link is down, and no connection has been opened since its last attempt began.
	dialPending
	// dialOneWay is dialPending after CompleteCut.
	dialOneWay
)

// IsOneWay reports whether a member has a link to this node, although this node cannot connect to the member.
func (p *Port) IsOneWay(node message.NodeID) bool {
	l := p.link(node)
	return l != nil && l.dialState.Load() == dialPending && p.IsHeard(node)
}

// CompleteCut closes and refuses the connections of a member to which this node cannot connect, except for calls. Raft would otherwise
// take a cut in one direction for a working connection. It lasts until this node can connect to the member again.
func (p *Port) CompleteCut(node message.NodeID) {
	if l := p.link(node); l != nil && l.dialState.CompareAndSwap(dialPending, dialOneWay) {
		p.closeConns(p.isStale)
	}
}

// isForbidden reports whether SetWithdrawn or CompleteCut forbids a connection.
func (p *Port) isForbidden(kind Kind, node message.NodeID) bool {
	l := p.link(node)
	isOneWay := l != nil && l.dialState.Load() == dialOneWay
	return kind != KindGRPC && (p.isWithdrawn.Load() || isOneWay)
}

// StopSending fails all further frames with ErrClosed. It is for a process whose store is outdated, and must have no effect on other nodes.
func (p *Port) StopSending() { p.sendsNothing.Store(true) }

// IsIsolated reports whether SetIsolated or SetWithdrawn is in force.
func (p *Port) IsIsolated() bool { return p.isIsolated.Load() || p.isWithdrawn.Load() }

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
