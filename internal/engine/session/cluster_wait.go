package session

import (
	"context"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// publishPause stops the PUBLISHes of clients; they wait as deferredPackets.
type publishPause struct {
	ended chan struct{}
	all   bool // includes clients that may publish without quorum
}

// PausePublishes pauses the PUBLISHes of clients, or ends the pause. The cluster calls it while this node may
// lack subscriptions that other nodes have acknowledged. Without all, clients that may publish
// without quorum are exempt.
func (m *Manager) PausePublishes(on, all bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	old := m.publishPause.Load()
	isInEffect := old != nil && (old.all || !all)
	if on && isInEffect {
		return
	}
	var pause *publishPause
	if on {
		pause = &publishPause{make(chan struct{}), all}
	}
	m.publishPause.Store(pause)
	if old != nil {
		close(old.ended)
	}
}

func (c *conn) isPaused() bool { return c.m.isPausedBy(c.m.publishPause.Load(), c.settings) }

// isPausedBy reports whether the PUBLISHes of a client with these settings are paused. pause may be nil.
func (m *Manager) isPausedBy(pause *publishPause, s *Settings) bool {
	return pause != nil && (pause.all || !m.mayPublishAlone(s))
}

// HandlesPublishes reports whether the PUBLISH of a client would be handled now, and whether that is allowed without quorum.
func (m *Manager) HandlesPublishes() (isHandled, allowNetsplit bool) {
	s := m.cfg.Settings()
	return !m.shuttingDown.Load() && !m.isPausedBy(m.publishPause.Load(), s), m.mayPublishAlone(s)
}

// awaitPublishPause returns when a client with these settings may publish, or ctx has ended.
func (m *Manager) awaitPublishPause(ctx context.Context, s *Settings) {
	for pause := m.publishPause.Load(); m.isPausedBy(pause, s); pause = m.publishPause.Load() {
		select {
		case <-pause.ended:
		case <-ctx.Done():
			return
		}
	}
}

// A client may have left a silent connection for another node, while this one was frozen or cut off. Packets that arrive on that
// connection afterwards are older than those that the client has sent since. Handling them could repeat a QoS 2 message, or break the
// order. So they are deferred until this node knows that it still owns the session, and are discarded if it does not.

// Verifier knows whether connections still have their sessions. cluster.Verifier implements it.
type Verifier interface {
	// MayHaveMissedTakeover reports whether a connection that has been silent since a moment needs VerifyOwner. It does not block.
	MayHaveMissedTakeover(since monotonic.Instant) bool
	// VerifyOwner waits until this node knows as much about a session as it can. If it has lost the session, end is the reason for the client.
	VerifyOwner(ctx context.Context, id message.SessionID) (end DisconnectOptions, isOwner bool)
}

// minSilence is less than the time for which the other nodes wait for this one, before they serve its clients without it.
const minSilence = 500 * time.Millisecond

// renewTrust reports whether a packet may take effect without verifyOwner. That is so if the connection was trusted less than minSilence
// ago, or if this node cannot have missed a takeover since. Only the goroutine that is handling packets may call it.
func (c *conn) renewTrust() (isTrusted bool) {
	if c.batch != nil || c.trustedAt == 0 { // one check covers the PUBLISHes of a round
		return true
	}
	now := monotonic.Now()
	if now.Sub(c.trustedAt) >= minSilence && c.m.cfg.Verifier().MayHaveMissedTakeover(c.trustedAt) {
		return false
	}
	c.trustedAt = now
	return true
}

// verifyOwner closes the connection if it has lost its session. No packet that needs renewTrust is handled meanwhile.
func (c *conn) verifyOwner() {
	if end, isOwner := c.m.cfg.Verifier().VerifyOwner(c.ctx, c.client.ID); !isOwner {
		c.fail(end.Reason, end.Text)
	}
	c.trustedAt = monotonic.Now()
}

// AwaitClosed waits until the connections of a session that are being closed have routed their last messages, and have passed their wills on.
func (m *Manager) AwaitClosed(ctx context.Context, id message.SessionID) error {
	for _, c := range m.connsOf(id) {
		if !c.closed.Load() { // the client has returned
			continue
		}
		select {
		case <-c.finished.Done():
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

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
