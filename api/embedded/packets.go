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

// decodePacket reads the first of some packets that the broker has found to be valid. The bytes of the result are part of encoded.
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
	err = findCodec(pk.FixedHeader.Type).decode(&pk, encoded[size-remaining:size:size])
	return pk, size, err
}

// cloneLists returns a packet that shares only its bytes with pk.
func cloneLists(pk packets.Packet) packets.Packet {
	pk.Filters = slices.Clone(pk.Filters)
	for _, p := range []*packets.Properties{&pk.Properties, &pk.Connect.WillProperties} {
		p.User, p.SubscriptionIdentifier = slices.Clone(p.User), slices.Clone(p.SubscriptionIdentifier)
	}
	return pk
}

func (p *plugin) ReadPacket(t *hook.Transport, version byte, encoded []byte) ([]byte, hook.Result) {
	lent := slices.Clone(encoded) // hooks keep its bytes, and change them in place
	original, _, err := decodePacket(version, lent)
	if err != nil {
		return nil, hook.Deny(packet.MalformedPacket, "").Because("mochi cannot decode the packet for OnPacketRead: " + err.Error())
	}
	c := p.ensureConnection(t)
	pk, err := p.hooks.OnPacketRead(c.client, cloneLists(original))
	if err != nil {
		return nil, refuseWith("OnPacketRead", err)
	}
	c.refuseLateChange()
	if bytes.Equal(lent, encoded) && reflect.DeepEqual(&pk, &original) {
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
	c, _ := t.State.(*connection)
	if c == nil { // the broker has refused the client before any hook
		return
	}
	for lent := slices.Clone(encoded); len(lent) > 0; {
		pk, size, err := decodePacket(version, lent)
		if err != nil {
			p.s.Log.Error("mochi cannot decode a packet for OnPacketSent", "type", packets.PacketNames[pk.FixedHeader.Type], "error", err)
			return
		}
		p.hooks.OnPacketSent(c.client, pk, lent[:size:size])
		lent = lent[size:]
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
	convertPublish(&pk, &m, slices.Clone(will.Payload), measurePublish(&m))
	cl.Properties.Will = mqtt.Will{TopicName: pk.TopicName, Payload: pk.Payload, Qos: will.QoS, Retain: will.Retain, User: pk.Properties.User}
	p.notify("OnWillSent", func() { p.hooks.OnWillSent(cl, pk) })
}
