package session

import (
	"context"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// A client may have left a silent connection for another node, while this one was frozen or cut off. What arrives on that connection
// afterwards is older than what the client has sent since. It waits as deferredPackets, and ends with the connection.

// Verifier knows whether connections still have their sessions. cluster.Verifier implements it.
type Verifier interface {
	// MayHaveMissedTakeover reports whether a connection that has been silent since a moment needs VerifyOwner. It does not block.
	MayHaveMissedTakeover(since monotonic.Instant) bool
	// VerifyOwner waits until this node knows as much about a session as it can. If it has lost the session, end is the reason for the client.
	VerifyOwner(ctx context.Context, id message.SessionID) (end DisconnectOptions, isOwner bool)
}

// minSilence is less than the time for which the other nodes wait for this one, before they serve its clients without it.
const minSilence = 500 * time.Millisecond

// renewTrust reports whether a packet may take effect without verifyOwner. Its caller is the one that handles packets.
func (c *conn) renewTrust() bool {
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
