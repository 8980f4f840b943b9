package embedded

import (
	"reflect"
	"slices"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// This file applies the changes that hooks make to an mqtt.Client, or refuses them by name.

// clientSettings has the fields of a client on which the behavior of mochi depends, except for its id and user name.
type clientSettings struct {
	Keepalive             uint16
	SessionExpiryInterval uint32
	Will                  mqtt.Will
	// The fields below cannot be changed.
	Clean             bool
	ProtocolVersion   byte
	ReceiveMaximum    uint16
	MaximumPacketSize uint32
	TopicAliasMaximum uint16
}

func readSettings(cl *mqtt.Client) clientSettings {
	p := &cl.Properties
	s := clientSettings{
		Keepalive: cl.State.Keepalive, SessionExpiryInterval: p.Props.SessionExpiryInterval, Will: p.Will, Clean: p.Clean, ProtocolVersion: p.ProtocolVersion,
		ReceiveMaximum: p.Props.ReceiveMaximum, MaximumPacketSize: p.Props.MaximumPacketSize, TopicAliasMaximum: p.Props.TopicAliasMaximum,
	}
	s.Will.Payload, s.Will.User = slices.Clone(p.Will.Payload), slices.Clone(p.Will.User)
	return s
}

// nameChange returns the name of a field that differs from before, or "".
func (s clientSettings) nameChange(before clientSettings) string {
	if reflect.DeepEqual(&s, &before) {
		return ""
	}
	for field, value := range reflect.ValueOf(s).Fields() {
		if !reflect.DeepEqual(value.Interface(), reflect.ValueOf(before).FieldByIndex(field.Index).Interface()) {
			return field.Name
		}
	}
	return ""
}

// copyChangesTo applies the changes that hooks have made to the client.
func (c *connection) copyChangesTo(r *hook.Register) hook.Result {
	now, before := readSettings(c.client), c.applied
	c.applied = now
	r.Client.ID.ClientID, r.KeepAlive = c.client.ID, now.Keepalive
	if name := string(c.client.Properties.Username); name != r.Client.Username {
		r.Client.Username, r.Client.HasUsername = name, true
	}
	if now.SessionExpiryInterval != before.SessionExpiryInterval && r.Client.Version == packet.V5 {
		r.SessionExpiry, r.HasSessionExpiry = now.SessionExpiryInterval, true
	}
	if r.Connect != nil && !reflect.DeepEqual(&now.Will, &before.Will) {
		will, err := readWill(now.Will, r.Connect.Will)
		if err != nil {
			return hook.Deny(packet.ImplementationSpecificError, "").Because("a hook has made Properties.Will invalid: " + err.Error())
		}
		r.Connect.Will = will
	}
	before.Keepalive, before.SessionExpiryInterval, before.Will = now.Keepalive, now.SessionExpiryInterval, now.Will
	if name := now.nameChange(before); name != "" {
		return refuseChange(name + " of the client")
	}
	return hook.Pass()
}

// readWill keeps the properties of the original that mochi's type does not have. It returns nil for a client without a will.
func readWill(w mqtt.Will, original *packet.Will) (*packet.Will, error) {
	if w.Flag == 0 {
		return nil, nil //nolint:nilnil // nil is the value for no will
	}
	will := &packet.Will{Topic: w.TopicName, Payload: w.Payload, QoS: w.Qos, Retain: w.Retain, Delay: w.WillDelayInterval}
	var properties packets.Properties
	if original != nil {
		will.Expiry, will.HasExpiry = original.Expiry, original.HasExpiry
		convertProperties(&properties, original.Properties)
	}
	properties.User = w.User
	will.Properties = readProperties(&properties)
	return will, (&hook.Publish{Topic: will.Topic, QoS: will.QoS, Properties: will.Properties}).Check()
}
