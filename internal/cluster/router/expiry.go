package router

import (
	"context"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// withDefaultExpiry returns a copy of m that expires after lifetime. It returns m itself if lifetime is 0, or if the
// publisher has set an expiry.
func withDefaultExpiry(m *message.Message, lifetime time.Duration) *message.Message {
	if lifetime == 0 || m.Expires != 0 {
		return m
	}
	limited := *m
	limited.Expires = time.Now().Add(lifetime).UnixMilli()
	return &limited
}

// applyDefaultExpiries returns the forms in which m is queued and retained.
func (r *Router) applyDefaultExpiries(m *message.Message) (queued, retained *message.Message) {
	s := r.cfg.Settings()
	queued = withDefaultExpiry(m, s.MessageExpiry)
	if !m.Retain || m.Expires != 0 || s.RetainedExpiry == s.MessageExpiry {
		return queued, queued
	}
	// Both forms can be in queues, and the message store keeps only one message for each id.
	own := *withDefaultExpiry(m, s.RetainedExpiry)
	own.ID = r.cfg.NewID()
	return queued, &own
}

// DropExpiredSpooled deletes the expired messages in the spool for an unreachable node, and counts them as losses. It
// keeps those that the node may have received.
func (r *Router) DropExpiredSpooled(ctx context.Context, node message.NodeID) {
	now := time.Now().UnixMilli()
	r.cfg.Links.OfferSpooled(ctx, node, func(frame peer.Frame, written bool, done func(bool)) {
		done(!written && r.recordIfExpired(frame, now))
	})
}

// recordIfExpired counts a loss for each recipient of a frame whose message has expired, and reports whether it has.
func (r *Router) recordIfExpired(frame peer.Frame, now int64) bool {
	switch f := frame.(type) {
	case *peer.Direct:
		if f.Message.Expired(now) {
			r.recordLoss(loss.Expired, f.Session, f.Message)
			return true
		}
	case *peer.Publish:
		if !f.Message.Expired(now) {
			return false
		}
		for _, to := range f.Recipients {
			r.recordLoss(loss.Expired, message.SessionID{ClientID: to.ClientID}, f.Message)
		}
		if len(f.Recipients) == 0 && !f.Narrowed { // one loss, because the number of receivers is unknown
			r.recordLoss(loss.Expired, message.SessionID{}, f.Message)
		}
		return true
	}
	return false
}
