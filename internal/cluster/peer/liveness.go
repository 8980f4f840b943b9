package peer

import (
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
