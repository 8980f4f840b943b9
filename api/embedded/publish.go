package embedded

import (
	"errors"
	"slices"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// This file implements hook.PublishInterceptor and hook.TopicInterceptor.

func (p *plugin) ChangePublish(m *hook.Publish) hook.Result {
	c := findConnection(&m.Client)
	if p.hooks.has(mqtt.OnPublish) {
		payload := slices.Clone(m.Payload) // hooks keep and change it, and the original is part of a read buffer
		var pk packets.Packet
		convertPublish(&pk, m, payload, measurePublish(m))
		before, ownEnd := readEnvelope(&pk), pk.Expiry
		p.showExpiryLimit(&pk)
		shownEnd := pk.Expiry
		pk, err := p.hooks.OnPublish(c.client, pk)
		if pk.Expiry == shownEnd { // limitExpiry applies the limit, also to an interval that the hook has set
			pk.Expiry = ownEnd
		}
		c.sent.remaining = pk.FixedHeader.Remaining
		c.refuseLateChange()
		if err != nil {
			return judgePublishError(err, m.QoS)
		}
		if name := before.nameChange(&pk); name != "" {
			res := refuseChange(name)
			res.V3 = hook.ChooseV3Refusal(m.QoS)
			return res
		}
		readPublish(m, &pk)
		if pk.Ignore {
			return hook.Result{Verdict: hook.Consume}
		}
		if p.hooks.has(mqtt.OnPublished) {
			c.payloadCopy = payload
		}
	} else if p.hooks.has(mqtt.OnPublished) {
		c.sent.remaining = measurePublish(m)
	}
	c.sent.interval = m.Expiry
	p.limitExpiry(m)
	return hook.Allow()
}

// envelope has the fields of a PUBLISH that OnPublish cannot change.
type envelope struct {
	origin   string
	created  int64
	mods     packets.Mods
	packetID uint16
	version  byte
}

func readEnvelope(pk *packets.Packet) envelope {
	return envelope{pk.Origin, pk.Created, pk.Mods, pk.PacketID, pk.ProtocolVersion}
}

// nameChange returns the name of a field that differs in pk, or "".
func (e envelope) nameChange(pk *packets.Packet) string {
	switch {
	case pk.Origin != e.origin:
		return "Packet.Origin"
	case pk.Created != e.created && pk.Created != 0: // mochi replaces 0 with the current time
		return "Packet.Created"
	case pk.Mods != e.mods:
		return "Packet.Mods"
	case pk.PacketID != e.packetID:
		return "Packet.PacketID"
	case pk.ProtocolVersion != e.version:
		return "Packet.ProtocolVersion"
	}
	return ""
}

func judgePublishError(err error, qos byte) hook.Result {
	if errors.Is(err, packets.CodeSuccessIgnore) {
		return hook.Result{Verdict: hook.Consume}
	}
	res := refuseWith("OnPublish", err)
	res.V3 = hook.ChooseV3Refusal(qos)
	if errors.Is(err, packets.ErrRejectPacket) { // as in mochi; after a disconnect the client would repeat the message at once
		res.V3 = hook.RefuseQuietly
	}
	return res
}

// limitExpiry applies Capabilities.MaximumMessageExpiryInterval.
func (p *plugin) limitExpiry(m *hook.Publish) {
	if limit := p.maxExpiry; limit > 0 && (!m.HasExpiry || m.Expiry > limit) {
		m.Expiry, m.HasExpiry = limit, true
	}
}

// showExpiryLimit shortens the Expiry of a packet as mochi does, which leaves its property alone.
func (p *plugin) showExpiryLimit(pk *packets.Packet) {
	if end := pk.Created + int64(p.maxExpiry); p.maxExpiry > 0 && (pk.Expiry == 0 || pk.Expiry > end) {
		pk.Expiry = end
	}
}

// sentFields are those of the last PUBLISH that OnPublished gets as they were before ChangePublish.
type sentFields struct {
	remaining int
	interval  uint32
}

func (p *plugin) TrackPublish(m *hook.Publish, isConsumed bool) hook.Receipt {
	c := findConnection(&m.Client)
	payload := m.Payload
	if isCopy := len(payload) > 0 && len(c.payloadCopy) > 0 && &payload[0] == &c.payloadCopy[0]; !isCopy {
		payload = slices.Clone(payload)
	}
	c.payloadCopy = nil
	r := p.receipts.Get().(*receipt)
	sent := c.sent
	c.sent = sentFields{}
	if sent.remaining == 0 { // ChangePublish has not seen the message
		sent = sentFields{measurePublish(m), m.Expiry}
	}
	convertPublish(&r.packet, m, payload, sent.remaining)
	r.packet.Properties.MessageExpiryInterval = sent.interval
	r.packet.Ignore = isConsumed
	c.reports.add(r)
	return r
}

func (p *plugin) ReportPublished(c *hook.Client) { findConnection(c).reports.flush() }

func (p *plugin) MayAccess(c *hook.Client, topic string, isWrite bool) bool {
	return p.hooks.OnACLCheck(findConnection(c).client, topic, isWrite)
}

func needsRewriting(filter string) bool { return readFilter(filter) != filter }

func (p *plugin) ChangeSubscribe(s *hook.Subscribe) []message.Subscription {
	if !p.hooks.has(mqtt.OnSubscribe) && !slices.ContainsFunc(hook.Filters(s.Subscriptions), needsRewriting) {
		return nil
	}
	filters := p.hooks.OnSubscribe(findConnection(&s.Client).client, convertSubscribe(s)).Filters
	subs := make([]message.Subscription, len(filters))
	for i, f := range filters {
		subs[i] = readSubscription(f)
	}
	return subs
}

func (p *plugin) OnSubscribed(s *hook.Subscribe, reasons []packet.Reason) {
	c := findConnection(&s.Client)
	cl, pk := c.client, convertSubscribe(s)
	pk.Filters = pk.Filters[:len(reasons)]
	codes := make([]byte, len(reasons))
	for i, reason := range reasons {
		if reason == packet.NotAuthorized && p.s.Options.Capabilities.Compatibilities.ObscureNotAuthorized {
			reasons[i] = packet.UnspecifiedError
		}
		codes[i] = byte(reasons[i])
		if !reason.Failed() {
			cl.State.Subscriptions.Add(pk.Filters[i].Filter, pk.Filters[i])
		} else if s.Client.Version < packet.V5 {
			codes[i] = packets.ErrUnspecifiedError.Code
		}
	}
	p.hooks.OnSubscribed(cl, pk, codes)
	c.refuseLateChange()
}

func (p *plugin) ChangeUnsubscribe(u *hook.Unsubscribe) []string {
	if !p.hooks.has(mqtt.OnUnsubscribe) && !slices.ContainsFunc(u.Filters, needsRewriting) {
		return nil
	}
	changed := p.hooks.OnUnsubscribe(findConnection(&u.Client).client, convertUnsubscribe(u)).Filters
	filters := make([]string, len(changed))
	for i, f := range changed {
		filters[i] = readFilter(f.Filter)
	}
	return filters
}

func (p *plugin) OnUnsubscribed(u *hook.Unsubscribe) {
	c := findConnection(&u.Client)
	for _, filter := range u.Filters {
		c.client.State.Subscriptions.Delete(filter)
	}
	p.hooks.OnUnsubscribed(c.client, convertUnsubscribe(u))
	c.refuseLateChange()
}
