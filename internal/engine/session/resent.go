package session

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// A client can be connected before its former node has handed over the inbound packet identifiers. Without them a resent QoS 2 PUBLISH
// would be accepted twice, and a resent PUBREL would make the queue ignore them when they arrive. Both wait as deferredPackets.

const (
	identifierPoll = 10 * time.Millisecond
	// maxIdentifierWait ends a connection with InboundMissing, so that the client can try a node that reaches its former one.
	maxIdentifierWait = 5 * time.Second
)

// InboundOutlook says whether the identifiers of a former node are going to arrive.
type InboundOutlook uint8

const (
	// InboundSettled means that they have arrived, or are not worth waiting for.
	InboundSettled InboundOutlook = iota
	// InboundFetching means that their node is being asked. That may take any time, and a new connection would not shorten it.
	InboundFetching
	// InboundMissing means that a request has failed, and that their node has no link to this one.
	InboundMissing
)

// hasIdentifiersFor reports whether a packet can be handled with the identifiers that the queue has.
func (c *conn) hasIdentifiersFor(p packet.Packet) bool {
	if c.expectsInbound == nil {
		return true
	}
	isResent := false
	switch p := p.(type) {
	case *packet.Publish:
		isResent = p.QoS == 2 && p.Dup
	case *packet.Ack:
		isResent = p.Kind == packet.TypePubrel
	}
	return !isResent || c.expectsInbound(c.mayPublishAlone()) == InboundSettled
}

// awaitIdentifiers returns when hasIdentifiersFor lets all packets pass, or the connection has ended. Only the deferring goroutine calls it.
func (c *conn) awaitIdentifiers(d *deferredPackets) {
	d.lacksIdentifiers = false
	began, outlook := time.Now(), InboundFetching
	cadence.Await(c.ctx, identifierPoll, func() bool {
		outlook = c.expectsInbound(c.mayPublishAlone())
		return outlook == InboundSettled || outlook == InboundMissing && time.Since(began) >= maxIdentifierWait
	})
	if outlook != InboundSettled {
		d.lock()
		defer d.unlock()
		c.fail(packet.ServerBusy, "the client's previous node has not handed over its unfinished QoS 2 messages; connect again")
	}
}
