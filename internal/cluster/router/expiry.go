package router

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// withDefaultExpiry returns a copy of m that expires after lifetime. It returns m itself if lifetime is 0, or if the
// publisher has set an expiry.
func (r *Router) withDefaultExpiry(m *message.Message, lifetime time.Duration) *message.Message {
	if lifetime == 0 || m.Expires != 0 {
		return m
	}
	limited := *m
	limited.Expires = r.cfg.Clock.Now().Add(lifetime).UnixMilli()
	return &limited
}

// applyDefaultExpiries returns the forms in which m is queued and retained.
func (r *Router) applyDefaultExpiries(m *message.Message) (queued, retained *message.Message) {
	s := r.cfg.Settings()
	queued = r.withDefaultExpiry(m, s.MessageExpiry)
	if !m.Retain || m.Expires != 0 || s.RetainedExpiry == s.MessageExpiry {
		return queued, queued
	}
	if s.MessageExpiry != 0 { // queued is a copy
		queued.RetainedLonger = measureRetainedLonger(s)
	}
	// Both forms can be in queues, and the message store keeps only one message for each id.
	own := *r.withDefaultExpiry(m, s.RetainedExpiry)
	own.ID = r.cfg.NewID()
	return queued, &own
}

// measureRetainedLonger returns Message.RetainedLonger. A shorter retained lifetime is not passed on, because a PUBLISH has
// only one expiry interval, which would end the message early in the queues of the receiver.
func measureRetainedLonger(s *Settings) uint32 {
	if s.RetainedExpiry == 0 {
		return message.NeverExpires
	}
	return uint32(max(s.RetainedExpiry-s.MessageExpiry, 0) / time.Second)
}
