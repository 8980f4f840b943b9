package hook

import (
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// The methods of Chain for hooks that only notify. They call all plugins.

// OnRegister notifies the plugins that the client is connected.
func (c *Chain) OnRegister(r *Register) {
	if t := c.load(); t != nil {
		notify(c, t.onRegister, PointOnRegister, func(h OnRegister) { h.OnRegister(r) })
	}
}

// OnPublish notifies the plugins that the message was accepted.
func (c *Chain) OnPublish(p *Publish) {
	if t := c.load(); t != nil {
		notify(c, t.onPublish, PointOnPublish, func(h OnPublish) { h.OnPublish(p) })
	}
}

// OnSubscribe notifies the plugins that the SUBSCRIBE was answered.
func (c *Chain) OnSubscribe(s *Subscribe) {
	if t := c.load(); t != nil {
		notify(c, t.onSubscribe, PointOnSubscribe, func(h OnSubscribe) { h.OnSubscribe(s) })
	}
}

// OnOfflineMessage notifies the plugins that a message was queued for an offline session.
func (c *Chain) OnOfflineMessage(m *Message) {
	if t := c.load(); t != nil {
		notify(c, t.onOfflineMessage, PointOnOfflineMessage, func(h OnOfflineMessage) { h.OnOfflineMessage(m) })
	}
}

// OnMessageDrop notifies the plugins that a message was dropped.
func (c *Chain) OnMessageDrop(m *Message) {
	if t := c.load(); t != nil {
		notify(c, t.onMessageDrop, PointOnMessageDrop, func(h OnMessageDrop) { h.OnMessageDrop(m) })
	}
}

// OnClientWakeup notifies the plugins that a connection was attached to its session.
func (c *Chain) OnClientWakeup(id message.SessionID) {
	if t := c.load(); t != nil {
		notify(c, t.onClientWakeup, PointOnClientWakeup, func(h OnClientWakeup) { h.OnClientWakeup(id) })
	}
}

// OnClientOffline notifies the plugins that a durable session lost its connection.
func (c *Chain) OnClientOffline(id message.SessionID) {
	if t := c.load(); t != nil {
		notify(c, t.onClientOffline, PointOnClientOffline, func(h OnClientOffline) { h.OnClientOffline(id) })
	}
}

// OnClientGone notifies the plugins that a clean session has ended.
func (c *Chain) OnClientGone(id message.SessionID) {
	if t := c.load(); t != nil {
		notify(c, t.onClientGone, PointOnClientGone, func(h OnClientGone) { h.OnClientGone(id) })
	}
}

// OnSessionExpired notifies the plugins that a durable session was deleted by its expiry.
func (c *Chain) OnSessionExpired(id message.SessionID) {
	if t := c.load(); t != nil {
		notify(c, t.onSessionExpired, PointOnSessionExpired, func(h OnSessionExpired) { h.OnSessionExpired(id) })
	}
}

// OnTopicUnsubscribed notifies the plugins of removed filters.
func (c *Chain) OnTopicUnsubscribed(id message.SessionID, filters []string) {
	if t := c.load(); t != nil {
		notify(c, t.onTopicUnsubscribed, PointOnTopicUnsubscribed, func(h OnTopicUnsubscribed) {
			h.OnTopicUnsubscribed(id, filters)
		})
	}
}
