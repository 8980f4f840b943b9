package packet

import (
	"encoding/binary"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// rememberedTopic is the longest topic name that a Decoder keeps for the next
// PUBLISH; longer ones would add to the memory of an idle connection.
const rememberedTopic = 128

// plainPublish decodes a valid PUBLISH that repeats the last topic and has no properties into the reused Publish, and returns nil
// for all other input. b begins with the type of a PUBLISH.
func (d *Decoder) plainPublish(b []byte) (p *Publish, size int) {
	m, flags := d.memory, b[0]&0x0F
	if m == nil || m.topic == "" || !d.Reuse || d.Version == 0 || checkPublishFlags(flags) != "" {
		return nil, 0
	}
	remaining, n, isShortest := decodeVarint(b[1:])
	size = 1 + n + int(remaining)
	if !isShortest || size > len(b) || d.MaxSize != 0 && size > int(d.MaxSize) {
		return nil, 0
	}
	body, topicEnd := b[1+n:size:size], 2+len(m.topic)
	if len(body) < topicEnd || int(binary.BigEndian.Uint16(body)) != len(m.topic) || string(body[2:topicEnd]) != m.topic {
		return nil, 0
	}
	body = body[topicEnd:]
	qos, id := flags>>1&0x03, uint16(0)
	if qos > 0 {
		if len(body) < 2 || body[0]|body[1] == 0 {
			return nil, 0
		}
		id, body = binary.BigEndian.Uint16(body), body[2:]
	}
	if d.Version == V5 {
		if len(body) == 0 || body[0] != 0 {
			return nil, 0
		}
		body = body[1:]
	}
	p = &m.pub
	*p = Publish{}
	p.Dup, p.QoS, p.Retain = flags&publishDup != 0, qos, flags&publishRetain != 0
	p.Topic, p.PacketID = m.topic, id
	if len(body) > 0 {
		p.Payload = body
	}
	return p, size
}

// publish decodes the body of a PUBLISH (MQTT 5.0 §3.3).
func (d *Decoder) publish(r *reader, flags byte) *Publish {
	var p *Publish
	if d.Reuse {
		p = &d.ensureMemory().pub
		*p = Publish{}
	} else {
		p = &Publish{}
	}
	p.Dup, p.QoS, p.Retain = flags&0x08 != 0, flags>>1&0x03, flags&0x01 != 0
	p.Topic = d.topicName(r)
	if p.QoS > 0 {
		p.PacketID = r.packetID() // [MQTT-2.2.1-3]
	}
	if d.Version == V5 {
		if len(r.b) > 0 && r.b[0] == 0 { // no properties: the usual case
			r.b = r.b[1:]
		} else {
			d.publishProperties(r, p)
		}
		if p.Topic == "" && p.TopicAlias == 0 {
			r.fail(ProtocolError, "packet has neither a topic name nor a topic alias")
		}
	}
	if len(r.b) > 0 {
		p.Payload, r.b = r.b, nil
	}
	return p
}

// topicName reads and checks a topic name. An empty one is left to the caller
// in MQTT 5, where an alias may stand for it.
func (d *Decoder) topicName(r *reader) string {
	b := r.raw()
	if m := d.memory; m != nil && len(b) > 0 && string(b) == m.topic { // does not allocate
		return m.topic
	}
	if len(b) == 0 && d.Version == V5 {
		return ""
	}
	r.checkString(b)
	if r.failed() {
		return ""
	}
	name := string(b)
	if err := topic.ValidateName(name, d.MaxLevels); err != nil { // [MQTT-3.3.2-2] [MQTT-4.7.3-1]
		r.fail(TopicNameInvalid, err.Error())
		return ""
	}
	if len(name) <= rememberedTopic {
		d.ensureMemory().topic = name
	}
	return name
}

func (d *Decoder) publishProperties(r *reader, p *Publish) {
	var q properties
	r.properties(TypePublish, &q)
	if r.failed() {
		return
	}
	if q.has(packets.PropTopicAlias) {
		p.TopicAlias = uint16(q.num[packets.PropTopicAlias])
		if p.TopicAlias == 0 { // [MQTT-3.3.2-8]
			r.fail(TopicAliasInvalid, "topic alias is 0")
		}
	}
	if len(q.subscriptionIDs) > 0 && !d.Client { // [MQTT-3.3.4-6]
		r.fail(ProtocolError, "a client must not send a subscription identifier in PUBLISH")
	}
	p.SubscriptionIDs = q.subscriptionIDs
	p.HasExpiry, p.Expiry = q.has(packets.PropMessageExpiryInterval), q.num[packets.PropMessageExpiryInterval]
	p.Properties = q.message(r)
}

// publishProps are those that travel with the message unaltered.
var publishProps = propSet(packets.PropPayloadFormat, packets.PropContentType, packets.PropResponseTopic,
	packets.PropCorrelationData, packets.PropUser)

// message returns the properties of the message, nil if there are none. It copies parts of the
// input.
func (p *properties) message(r *reader) *message.Properties {
	if p.seen&publishProps == 0 {
		return nil
	}
	m := &message.Properties{
		HasFormat:        p.has(packets.PropPayloadFormat),
		PayloadFormat:    byte(p.num[packets.PropPayloadFormat]),
		HasCorrelation:   p.has(packets.PropCorrelationData),
		CorrelationData:  clone(p.correlation),
		ContentType:      p.contentType,
		EmptyContentType: p.contentType == "" && p.has(packets.PropContentType),
		ResponseTopic:    string(p.responseTopic),
		User:             p.user,
	}
	if p.has(packets.PropResponseTopic) {
		if err := topic.ValidateName(m.ResponseTopic, 0); err != nil { // [MQTT-3.3.2-14]
			r.fail(ProtocolError, "response topic: "+err.Error())
		}
	}
	return m
}

// plainAckSize is the size of an acknowledgement that has only a packet identifier.
const plainAckSize = 4

// plainAck decodes a valid acknowledgement without reason and properties into the reused Ack, and returns nil for all
// other input. Up to three of four packets are such acknowledgements.
func (d *Decoder) plainAck(b []byte) *Ack {
	if len(b) < plainAckSize || b[1] != plainAckSize-2 || !d.Reuse || d.Version == 0 || d.MaxSize != 0 && d.MaxSize < plainAckSize {
		return nil
	}
	kind, id := Type(b[0]>>4), binary.BigEndian.Uint16(b[2:])
	if kind < TypePuback || kind > TypePubcomp || id == 0 || d.checkFlags(kind, b[0]&0x0F) != "" {
		return nil
	}
	a := &d.ensureMemory().ack
	*a = Ack{Kind: kind, PacketID: id}
	return a
}

// acknowledgement decodes the body of PUBACK, PUBREC, PUBREL and PUBCOMP
// (MQTT 5.0 §3.4 to §3.7).
func (d *Decoder) acknowledgement(r *reader, kind Type) *Ack {
	var a *Ack
	if d.Reuse {
		a = &d.ensureMemory().ack
		*a = Ack{}
	} else {
		a = &Ack{}
	}
	a.Kind, a.PacketID = kind, r.packetID()
	if d.Version != V5 || len(r.b) == 0 { // an absent reason is Success
		return a
	}
	a.Reason = r.reason5(kind, d.Client)
	if len(r.b) > 0 { // so is an absent property length none
		d.ackProperties(r, kind, a)
	}
	return a
}

func (d *Decoder) ackProperties(r *reader, kind Type, a *Ack) {
	var q properties
	r.properties(kind, &q)
	a.ReasonString, a.User = q.reasonString, q.user
}
