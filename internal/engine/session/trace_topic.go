package session

import (
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/tap"
)

// The trace of a topic also shows the messages that do not reach the router. The router reports all others.

// tracePublish reports a PUBLISH that is not routed.
func (m *Manager) tracePublish(from *hook.Client, p *packet.Publish, fate tap.Fate, reason string) {
	if !m.cfg.Tap.IsOn() {
		return
	}
	name, _ := m.readWillDelay(p.Topic) // a trace selects a delayed message by the topic that it is meant for
	record := m.cfg.Tap.Begin(&message.Message{
		Mountpoint: from.ID.Mountpoint, Topic: name, Payload: p.Payload, QoS: p.QoS, Retain: p.Retain, Publisher: from.ID.ClientID,
	}, describeSender(from))
	if record != nil {
		record.Topic = p.Topic
		record.End(fate, reason)
	}
}

// traceMessage reports an authorized message that is not routed, or not yet.
func (c *conn) traceMessage(m *message.Message, fate tap.Fate, reason string) {
	if c.m.cfg.Tap.IsOn() {
		c.m.cfg.Tap.Begin(m, describeSender(&c.client)).End(fate, reason)
	}
}

// traceDeniedWill reports a will that may no longer be published.
func (m *Manager) traceDeniedWill(from *hook.Client, will message.Message, topic, cause string) {
	will.Topic = topic
	if record := m.cfg.Tap.Begin(&will, describeSender(from)); record != nil {
		record.IsWill = true
		record.End(tap.Denied, cause)
	}
}
