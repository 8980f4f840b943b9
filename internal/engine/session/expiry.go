package session

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// setExpiry applies the message expiry interval of a publisher. MQTT counts whole seconds, so an interval of 0 leaves a message
// one second to reach the subscribers that are connected, on any node.
func (m *Manager) setExpiry(msg *message.Message, seconds uint32) {
	msg.Expires = m.cfg.Clock.Now().Add(time.Duration(max(seconds, 1)) * time.Second).UnixMilli()
	msg.IsImmediate = seconds == 0
	if !m.hasSeenExpiry.Load() {
		m.hasSeenExpiry.Store(true)
	}
}

// HasSeenExpiry reports whether any message was published here with an expiry interval.
func (m *Manager) HasSeenExpiry() bool { return m.hasSeenExpiry.Load() }
