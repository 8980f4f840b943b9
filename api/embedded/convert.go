package embedded

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"strings"
	"time"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// The functions convertX return mochi's form of a value, which shares no memory with the broker. The functions readX do the reverse.

func convertConnect(r *hook.Register) *packets.Packet {
	pk := packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Connect}, ProtocolVersion: r.Client.Version}
	pk.Connect = packets.ConnectParams{ProtocolName: []byte("MQTT"), ClientIdentifier: r.Client.ID.ClientID}
	if r.Connect != nil { // unlike a publish over HTTP
		sent := *r.Connect
		sent.Bridge = false                                                            // mochi has no such level
		pk, _, _ = decodePacket(sent.Version, packet.Append(nil, sent.Version, &sent)) // the broker has found it valid
	}
	c := &pk.Connect // a listener or a plugin may have changed the following
	c.Keepalive, c.Clean, c.UsernameFlag, c.Username = r.KeepAlive, r.CleanStart, r.Client.HasUsername, nil
	c.Password, c.PasswordFlag = slices.Clone(r.Password), r.HasPassword
	if r.Client.HasUsername {
		c.Username = []byte(r.Client.Username)
	}
	pk.Properties.SessionExpiryInterval, pk.Properties.SessionExpiryIntervalFlag = r.SessionExpiry, r.HasSessionExpiry
	pk.Properties.AuthenticationMethod, pk.Properties.User = r.Method, convertUser(r.User)
	return &pk
}

// readRemaining returns the remaining length in the header with which encoded begins.
func readRemaining(encoded []byte) int {
	remaining, _ := binary.Uvarint(encoded[min(1, len(encoded)):])
	return int(remaining)
}

// measurePublish returns the remaining length of the PUBLISH that has brought a message.
func measurePublish(m *hook.Publish) int {
	p := packet.Publish{
		Topic: m.Topic, Payload: m.Payload, QoS: m.QoS, PacketID: m.PacketID, TopicAlias: m.TopicAlias,
		Expiry: m.Expiry, HasExpiry: m.HasExpiry, Properties: m.Properties,
	}
	if m.TopicAlias != 0 && m.HasAliasOnly {
		p.Topic = ""
	}
	var buffer [256]byte
	head, _ := packet.AppendPublishHead(buffer[:0], m.Client.Version, &p)
	return readRemaining(head)
}

// convertPublish fills an empty packet. That type is large, and this function runs for each message. remaining is
// the result of measurePublish.
func convertPublish(pk *packets.Packet, m *hook.Publish, payload []byte, remaining int) {
	pk.FixedHeader = packets.FixedHeader{Type: packets.Publish, Qos: m.QoS, Retain: m.Retain, Dup: m.Dup, Remaining: remaining}
	pk.TopicName, pk.Payload, pk.PacketID = m.Topic, payload, m.PacketID
	pk.Origin, pk.ProtocolVersion, pk.Created = m.Client.ID.ClientID, m.Client.Version, time.Now().Unix()
	convertProperties(&pk.Properties, m.Properties)
	pk.Properties.TopicAlias, pk.Properties.TopicAliasFlag = m.TopicAlias, m.TopicAlias != 0
	if m.HasExpiry {
		pk.Properties.MessageExpiryInterval, pk.Expiry = m.Expiry, pk.Created+int64(m.Expiry)
	}
}

// readPublish copies the content of a packet to m, and keeps the Properties of m if they are equal. m then shares the payload.
func readPublish(m *hook.Publish, pk *packets.Packet) {
	m.Topic, m.Payload = pk.TopicName, pk.Payload
	m.QoS, m.Retain = pk.FixedHeader.Qos, pk.FixedHeader.Retain
	if hasOwnEnd := pk.Expiry > 0 && pk.Expiry != pk.Created+int64(m.Expiry); hasOwnEnd {
		m.Expiry, m.HasExpiry = uint32(min(max(pk.Expiry-time.Now().Unix(), 0), math.MaxUint32)), true
	} else if seconds := pk.Properties.MessageExpiryInterval; seconds != m.Expiry {
		m.Expiry, m.HasExpiry = seconds, seconds > 0
	}
	if !hasSameProperties(m.Properties, &pk.Properties) {
		m.Properties = readProperties(&pk.Properties)
	}
}

func convertProperties(to *packets.Properties, p *message.Properties) {
	if p == nil {
		return
	}
	to.PayloadFormat, to.PayloadFormatFlag = p.PayloadFormat, p.HasFormat
	to.ContentType, to.ResponseTopic = p.ContentType, p.ResponseTopic
	to.CorrelationData, to.User = slices.Clone(p.CorrelationData), convertUser(p.User)
}

func hasSameProperties(p *message.Properties, other *packets.Properties) bool {
	if p == nil {
		p = &message.Properties{}
	}
	hasSameFormat := p.HasFormat == other.PayloadFormatFlag && p.PayloadFormat == other.PayloadFormat
	hasSameResponse := p.ResponseTopic == other.ResponseTopic && bytes.Equal(p.CorrelationData, other.CorrelationData)
	return hasSameFormat && hasSameResponse && p.ContentType == other.ContentType &&
		slices.EqualFunc(p.User, other.User, func(a message.UserProperty, b packets.UserProperty) bool { return a.Name == b.Key && a.Value == b.Val })
}

func readProperties(p *packets.Properties) *message.Properties {
	out := &message.Properties{
		PayloadFormat: p.PayloadFormat, HasFormat: p.PayloadFormatFlag, ContentType: p.ContentType, ResponseTopic: p.ResponseTopic,
		CorrelationData: slices.Clone(p.CorrelationData), HasCorrelation: len(p.CorrelationData) > 0,
	}
	for _, u := range p.User {
		out.User = append(out.User, message.UserProperty{Name: u.Key, Value: u.Val})
	}
	return out
}

func convertUser(list []message.UserProperty) (out []packets.UserProperty) {
	for _, u := range list {
		out = append(out, packets.UserProperty{Key: u.Name, Val: u.Value})
	}
	return out
}

func convertSubscription(s message.Subscription) packets.Subscription {
	return packets.Subscription{
		Filter: s.Filter, Qos: s.QoS, NoLocal: s.NoLocal, RetainAsPublished: s.RetainAsPublished, RetainHandling: s.RetainHandling, Identifier: int(s.Identifier),
	}
}

// readFilter writes the prefix of a shared subscription as MQTT defines it. mochi accepts it in any letter case.
func readFilter(filter string) string {
	if prefix, rest, ok := strings.Cut(filter, "/"); ok && strings.EqualFold(prefix, mqtt.SharePrefix) {
		return "$share/" + rest
	}
	return filter
}

func readSubscription(s packets.Subscription) message.Subscription {
	return message.Subscription{
		Filter: readFilter(s.Filter), QoS: s.Qos, NoLocal: s.NoLocal, RetainAsPublished: s.RetainAsPublished, RetainHandling: s.RetainHandling,
		Identifier: uint32(min(max(s.Identifier, 0), packet.MaxRemaining)),
	}
}

func convertSubscribe(s *hook.Subscribe) packets.Packet {
	pk := packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Subscribe, Qos: 1}, ProtocolVersion: s.Client.Version, PacketID: s.PacketID}
	pk.Properties.User = convertUser(s.User)
	if s.PacketID != 0 {
		sent := &packet.Subscribe{PacketID: s.PacketID, Subscriptions: s.Subscriptions, User: s.User}
		pk.FixedHeader.Remaining = readRemaining(packet.Append(nil, pk.ProtocolVersion, sent))
	}
	for _, sub := range s.Subscriptions {
		pk.Filters = append(pk.Filters, convertSubscription(sub))
	}
	if len(pk.Filters) > 0 && pk.Filters[0].Identifier > 0 { // all filters of a packet have the same one
		pk.Properties.SubscriptionIdentifier = []int{pk.Filters[0].Identifier}
	}
	return pk
}

func convertUnsubscribe(u *hook.Unsubscribe) packets.Packet {
	pk := packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Unsubscribe, Qos: 1}, ProtocolVersion: u.Client.Version, PacketID: u.PacketID}
	pk.Properties.User = convertUser(u.User)
	if u.PacketID != 0 {
		sent := &packet.Unsubscribe{PacketID: u.PacketID, Filters: u.Filters, User: u.User}
		pk.FixedHeader.Remaining = readRemaining(packet.Append(nil, pk.ProtocolVersion, sent))
	}
	for _, filter := range u.Filters {
		pk.Filters = append(pk.Filters, packets.Subscription{Filter: filter})
	}
	return pk
}
