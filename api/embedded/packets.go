package embedded

import (
	"bytes"
	"reflect"
	"slices"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// This file implements hook.PacketInterceptor.

// codec has mochi's functions for one type of packet.
type codec struct {
	decode func(*packets.Packet, []byte) error
	encode func(*packets.Packet, *bytes.Buffer) error
}

func findCodec(packetType byte) codec {
	type pk = packets.Packet
	return [16]codec{
		packets.Connect:     {(*pk).ConnectDecode, (*pk).ConnectEncode},
		packets.Connack:     {(*pk).ConnackDecode, (*pk).ConnackEncode},
		packets.Publish:     {(*pk).PublishDecode, (*pk).PublishEncode},
		packets.Puback:      {(*pk).PubackDecode, (*pk).PubackEncode},
		packets.Pubrec:      {(*pk).PubrecDecode, (*pk).PubrecEncode},
		packets.Pubrel:      {(*pk).PubrelDecode, (*pk).PubrelEncode},
		packets.Pubcomp:     {(*pk).PubcompDecode, (*pk).PubcompEncode},
		packets.Subscribe:   {(*pk).SubscribeDecode, (*pk).SubscribeEncode},
		packets.Suback:      {(*pk).SubackDecode, (*pk).SubackEncode},
		packets.Unsubscribe: {(*pk).UnsubscribeDecode, (*pk).UnsubscribeEncode},
		packets.Unsuback:    {(*pk).UnsubackDecode, (*pk).UnsubackEncode},
		packets.Pingreq:     {(*pk).PingreqDecode, (*pk).PingreqEncode},
		packets.Pingresp:    {(*pk).PingrespDecode, (*pk).PingrespEncode},
		packets.Disconnect:  {(*pk).DisconnectDecode, (*pk).DisconnectEncode},
		packets.Auth:        {(*pk).AuthDecode, (*pk).AuthEncode},
	}[packetType&0xf]
}

// decodePacket reads the first of some packets that the broker has found to be valid. The result shares no memory with them.
func decodePacket(version byte, encoded []byte) (pk packets.Packet, size int, err error) {
	pk.ProtocolVersion = version
	if err := pk.FixedHeader.Decode(encoded[0]); err != nil {
		return pk, 0, err
	}
	remaining, lengthSize, err := packets.DecodeLength(bytes.NewReader(encoded[1:]))
	if err != nil {
		return pk, 0, err
	}
	pk.FixedHeader.Remaining, size = remaining, 1+lengthSize+remaining
	err = findCodec(pk.FixedHeader.Type).decode(&pk, slices.Clone(encoded[size-remaining:size]))
	return pk, size, err
}

func (p *plugin) ReadPacket(t *hook.Transport, version byte, encoded []byte) ([]byte, hook.Result) {
	original, _, err := decodePacket(version, encoded)
	if err != nil {
		return nil, hook.Deny(packet.MalformedPacket, "").Because("mochi cannot decode the packet for OnPacketRead: " + err.Error())
	}
	pk, _, _ := decodePacket(version, encoded) // hooks change slices in place
	if pk, err = p.hooks.OnPacketRead(p.ensureConnection(t).client, pk); err != nil {
		return nil, refuseWith("OnPacketRead", err)
	}
	if reflect.DeepEqual(pk, original) {
		return nil, hook.Pass()
	}
	if pk.FixedHeader.Type != original.FixedHeader.Type || pk.ProtocolVersion != original.ProtocolVersion {
		return nil, refuseChange("FixedHeader.Type or ProtocolVersion of a packet")
	}
	var replacement bytes.Buffer
	pk.Mods = packets.Mods{AllowResponseInfo: true} // so that all properties are written
	if err := findCodec(pk.FixedHeader.Type).encode(&pk, &replacement); err != nil {
		return nil, hook.Deny(packet.UnspecifiedError, "").Because("OnPacketRead has made a packet invalid: " + err.Error())
	}
	return replacement.Bytes(), hook.Pass()
}

func (p *plugin) OnOutput(t *hook.Transport, version byte, encoded []byte) {
	c, _ := t.State.(*connection) // nil if the broker has refused the client before any hook
	for c != nil && len(encoded) > 0 {
		pk, size, err := decodePacket(version, encoded)
		if err != nil {
			p.s.Log.Error("mochi cannot decode a packet for OnPacketSent", "type", packets.PacketNames[pk.FixedHeader.Type], "error", err)
			return
		}
		p.hooks.OnPacketSent(c.client, pk, slices.Clone(encoded[:size]))
		encoded = encoded[size:]
	}
}

func (p *plugin) OnExchangeEnd(c *hook.Client, ack *packet.Ack) {
	pk := packets.Packet{FixedHeader: packets.FixedHeader{Type: byte(ack.Kind)}, ProtocolVersion: c.Version, PacketID: ack.PacketID, ReasonCode: byte(ack.Reason)}
	if ack.Kind == packet.TypePubrel {
		pk.FixedHeader.Qos = 1
	}
	p.hooks.OnQosComplete(findConnection(c).client, pk)
}

func (p *plugin) OnWillSent(c *hook.Client, will *message.Message) {
	cl := p.factory.NewClient(nil, "", c.ID.ClientID, false)
	if c.HasUsername {
		cl.Properties.Username = []byte(c.Username)
	}
	var pk packets.Packet
	m := hook.Publish{Client: *c, Topic: will.Topic, QoS: will.QoS, Retain: will.Retain, Properties: will.Properties}
	convertPublish(&pk, &m, slices.Clone(will.Payload))
	cl.Properties.Will = mqtt.Will{TopicName: pk.TopicName, Payload: pk.Payload, Qos: will.QoS, Retain: will.Retain, User: pk.Properties.User}
	p.notify("OnWillSent", func() { p.hooks.OnWillSent(cl, pk) })
}
