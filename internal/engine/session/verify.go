package session

import (
	"context"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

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
