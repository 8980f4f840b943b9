package peer

import (
	"errors"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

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
