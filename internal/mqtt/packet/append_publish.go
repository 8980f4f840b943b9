package packet

import (
	"encoding/binary"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// AppendPublish encodes a PUBLISH without allocating, apart from growing b.
func AppendPublish(b []byte, version byte, p *Publish) []byte {
	b, ok := AppendPublishHead(b, version, p)
	if !ok {
		return b
	}
	return append(b, p.Payload...)
}

// AppendPublishHead encodes a PUBLISH up to its payload, which the caller has to send next. It appends nothing and returns
// false if the packet is too large for the protocol.
func AppendPublishHead(b []byte, version byte, p *Publish) ([]byte, bool) {
	props := 0
	remaining := sizeString(p.Topic) + len(p.Payload)
	if p.QoS > 0 {
		remaining += 2
	}
	if version >= V5 {
		props = sizePublishProperties(p)
		remaining += sizeVarint(props) + props
	}
	if remaining > MaxRemaining {
		return b, false
	}
	b = appendVarint(append(b, publishByte(p)), remaining)
	b = appendString(b, p.Topic)
	if p.QoS > 0 {
		b = binary.BigEndian.AppendUint16(b, p.PacketID)
	}
	if version < V5 {
		return b, true
	}
	b = appendVarint(b, props)
	if p.HasExpiry {
		b = binary.BigEndian.AppendUint32(append(b, packets.PropMessageExpiryInterval), p.Expiry)
	}
	if p.TopicAlias != 0 {
		b = binary.BigEndian.AppendUint16(append(b, packets.PropTopicAlias), p.TopicAlias)
	}
	for _, s := range p.SubscriptionIDs {
		b = appendVarint(append(b, packets.PropSubscriptionIdentifier), int(s))
	}
	return appendMessageProperties(b, p.Properties), true
}

// Bits of a PUBLISH's first byte (MQTT 5.0 §3.3.1).
const (
	publishRetain = 0x01
	publishDup    = 0x08
)

func publishByte(p *Publish) byte {
	v := byte(TypePublish)<<4 | p.QoS<<1
	if p.Dup && p.QoS > 0 { // [MQTT-3.3.1-2]
		v |= publishDup
	}
	if p.Retain {
		v |= publishRetain
	}
	return v
}

func sizePublishProperties(p *Publish) (n int) {
	if p.HasExpiry {
		n += 5
	}
	if p.TopicAlias != 0 {
		n += 3
	}
	for _, s := range p.SubscriptionIDs {
		n += 1 + sizeVarint(int(s))
	}
	return n + sizeMessageProperties(p.Properties)
}

func sizeMessageProperties(m *message.Properties) (n int) {
	if m == nil {
		return 0
	}
	if m.HasFormat {
		n += 2
	}
	if m.ContentType != "" || m.EmptyContentType {
		n += 1 + sizeString(m.ContentType)
	}
	if m.ResponseTopic != "" {
		n += 1 + sizeString(m.ResponseTopic)
	}
	if m.HasCorrelation {
		n += 1 + sizeBinary(m.CorrelationData)
	}
	return n + sizeUser(m.User)
}

// appendMessageProperties appends the properties that travel with a message
// unaltered [MQTT-3.3.2-4] [MQTT-3.3.2-15] [MQTT-3.3.2-16] [MQTT-3.3.2-17]
// [MQTT-3.3.2-20].
func appendMessageProperties(b []byte, m *message.Properties) []byte {
	if m == nil {
		return b
	}
	if m.HasFormat {
		b = append(b, packets.PropPayloadFormat, m.PayloadFormat)
	}
	if m.ContentType != "" || m.EmptyContentType {
		b = appendString(append(b, packets.PropContentType), m.ContentType)
	}
	if m.ResponseTopic != "" {
		b = appendString(append(b, packets.PropResponseTopic), m.ResponseTopic)
	}
	if m.HasCorrelation {
		b = appendBinary(append(b, packets.PropCorrelationData), m.CorrelationData)
	}
	return appendUser(b, m.User)
}
