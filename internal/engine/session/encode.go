package session

import (
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// encodeMessage appends one packet from the queue to s.buf.
func (c *conn) encodeMessage(s *scratch, o *queue.Out, att *queue.Attachment, isLast bool) {
	if o.Pubrel {
		c.m.count.sent[packet.TypePubrel].inc(c.version, packet.Success)
		s.buf = packet.AppendAck(s.buf, c.version, packet.TypePubrel, o.PacketID, packet.Success)
		return
	}
	if r := c.listener.Receiver; r != nil {
		r.OnJob(o)
		c.sent.Add(1)
		c.m.count.jobsToWorkers.Inc() // no packet is sent
		return
	}
	m := o.Message
	p := &s.pub
	*p = packet.Publish{}
	p.Dup, p.PacketID = o.Dup, o.PacketID
	p.QoS, p.Retain = o.QoS, o.Retain
	p.Topic, p.Payload = m.Topic, m.Payload
	p.Properties, p.SubscriptionIDs = m.Properties, o.SubscriptionIDs
	if o.Attempt > 0 && c.version == packet.V5 {
		p.Properties = addAttempt(m.Properties, o)
	}
	if m.Expires != 0 { // the remaining time [MQTT-3.3.2-6]
		now := c.m.cfg.Clock.Millis()
		if expires := m.AnnouncedExpiry(p.Retain); expires != 0 {
			p.Expiry, p.HasExpiry = uint32(max(expires-now+999, 1000)/1000), true
		}
		hasNoTimeLeft := m.IsImmediate
		if c.listener.IsTrusted { // such a client takes 0 for a message that has expired
			hasNoTimeLeft = m.Expired(now)
		}
		if hasNoTimeLeft {
			p.Expiry, p.HasExpiry = 0, true
		}
	}
	hooked := c.listener.Chain.Has(hook.PointOnDeliver)
	if hooked {
		c.applyDeliverHooks(p, m)
	}
	start := len(s.buf)
	fresh := c.outboundAliases.assign(p)
	c.appendPublish(s, p, isLast)
	if fresh && c.isTooLarge(len(s.buf)+len(s.payload)-start) { // perhaps it fits without the new alias
		p.TopicAlias, fresh = 0, false
		s.buf = s.buf[:start]
		c.appendPublish(s, p, isLast)
	}
	if c.isTooLarge(len(s.buf)+len(s.payload)-start) && c.m.omitOrigin(p, m.Topic) {
		s.buf = s.buf[:start]
		c.appendPublish(s, p, isLast)
	}
	if c.isTooLarge(len(s.buf) + len(s.payload) - start) {
		s.buf, s.payload = s.buf[:start], nil
		c.m.count.tooLargeForClient.Inc()
		c.dropTooLarge(o, att)
		return
	}
	if fresh {
		c.outboundAliases.confirm(p)
	}
	s.sent++
	if onSend := c.listener.OnSend; onSend != nil {
		onSend(m)
	} else if !hooked {
		o.Release()
	}
}

// appendPublish encodes p. If it is the last packet of a write, a large payload is left in s.payload.
func (c *conn) appendPublish(s *scratch, p *packet.Publish, isLast bool) {
	s.payload = nil
	if len(p.Payload) < largePayload || !isLast || c.m.tracer.Load() != nil { // a trace needs whole packets
		s.buf = packet.AppendPublish(s.buf, c.version, p)
		return
	}
	var ok bool
	s.buf, ok = packet.AppendPublishHead(s.buf, c.version, p)
	if ok {
		s.payload = p.Payload
	}
}

// dropTooLarge discards a message that exceeds the client's maximum packet size.
func (c *conn) dropTooLarge(o *queue.Out, att *queue.Attachment) {
	if o.IsJob && o.PacketID != 0 { // its group tries the other members
		att.Discard(o)
		return
	}
	c.m.cfg.Losses.Add(loss.Loss{Reason: loss.TooLarge, Client: c.client.ID, Topic: o.Message.Topic})
	if c.listener.Chain.Has(hook.PointOnMessageDrop) {
		c.listener.Chain.OnMessageDrop(&hook.Message{Session: c.client.ID, Message: o.Message, QoS: o.QoS, Reason: "max_packet_size_exceeded"})
	}
	if o.PacketID != 0 {
		att.Discard(o)
	}
}

// isTooLarge reports whether a packet exceeds the client's maximum packet size [MQTT-3.1.2-24].
func (c *conn) isTooLarge(size int) bool { return c.maxPacket > 0 && size > int(c.maxPacket) }

// applyDeliverHooks lets plugins change the message before it is sent.
func (c *conn) applyDeliverHooks(p *packet.Publish, m *message.Message) {
	d := &hook.Deliver{
		Client: c.client, Topic: m.Topic, Payload: m.Payload, QoS: p.QoS, Retain: p.Retain, Properties: p.Properties,
		Expiry: p.Expiry, HasExpiry: p.HasExpiry, SubscriptionIDs: p.SubscriptionIDs,
	}
	c.listener.Chain.OnDeliver(c.ctx, d)
	p.Topic, p.Payload = d.Topic, d.Payload
	p.Properties = d.Properties
}

// aliasCost is the size of a topic alias in a PUBLISH, in bytes. Topics that are not longer get no
// alias.
const aliasCost = 3

// outboundAliases are the topic aliases for messages to the client. Their number is limited by the
// client [MQTT-3.1.2-26] and by topic_alias_max_broker. The first topics get one and keep it until
// the connection ends [MQTT-3.3.2-7]: with many topics, reassigning costs more than it saves. Only
// the writer uses them.
type outboundAliases struct {
	max     int
	byTopic map[string]uint16
}

// newOutboundAliases returns nil if there must be no aliases [MQTT-3.1.2-27]. All methods but
// confirm accept nil.
func newOutboundAliases(client uint16, limit int) *outboundAliases {
	n := min(int(client), limit)
	if n <= 0 {
		return nil
	}
	return &outboundAliases{max: n, byTopic: map[string]uint16{}}
}

// assign replaces the topic of p by its alias. If the topic has none, and one is free, assign adds
// that and returns fresh: the alias is valid only after confirm.
func (a *outboundAliases) assign(p *packet.Publish) (fresh bool) {
	if a == nil || len(p.Topic) <= aliasCost {
		return false
	}
	if alias, ok := a.byTopic[p.Topic]; ok {
		p.TopicAlias, p.Topic = alias, ""
		return false
	}
	if len(a.byTopic) == a.max {
		return false
	}
	p.TopicAlias = uint16(len(a.byTopic) + 1)
	return true
}

// confirm makes a fresh alias valid, because p will be sent.
func (a *outboundAliases) confirm(p *packet.Publish) { a.byTopic[p.Topic] = p.TopicAlias }
