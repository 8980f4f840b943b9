package embedded

import (
	"hash/maphash"
	"reflect"
	"slices"
	"sync/atomic"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// This file applies the changes that hooks make to an mqtt.Client, or refuses them by name.

// clientSettings has the fields of a client on which the behavior of mochi depends.
type clientSettings struct {
	ID                    string
	Keepalive             uint16
	SessionExpiryInterval uint32
	Will                  uint64 // a hash, so that a connection keeps no further copy
	// The fields below cannot be changed.
	Clean             bool
	ProtocolVersion   byte
	ReceiveMaximum    uint16
	MaximumPacketSize uint32
	TopicAliasMaximum uint16
}

func (c *connection) readSettings() clientSettings {
	cl, p := c.client, &c.client.Properties
	return clientSettings{
		ID: cl.ID, Keepalive: cl.State.Keepalive, SessionExpiryInterval: p.Props.SessionExpiryInterval, Will: hashWill(c.plugin.seed, &p.Will),
		Clean: p.Clean, ProtocolVersion: p.ProtocolVersion,
		ReceiveMaximum: p.Props.ReceiveMaximum, MaximumPacketSize: p.Props.MaximumPacketSize, TopicAliasMaximum: p.Props.TopicAliasMaximum,
	}
}

func hashWill(seed maphash.Seed, w *mqtt.Will) uint64 {
	if atomic.LoadUint32(&w.Flag) == 0 {
		return 0
	}
	var h maphash.Hash
	h.SetSeed(seed)
	maphash.WriteComparable(&h, w.TopicName)
	maphash.WriteComparable(&h, w.Qos)
	maphash.WriteComparable(&h, w.Retain)
	maphash.WriteComparable(&h, w.WillDelayInterval)
	for _, property := range w.User {
		maphash.WriteComparable(&h, property)
	}
	h.Write(w.Payload)
	return h.Sum64()
}

// nameChange returns the name of a field that differs from before, or "". It allocates.
func (s clientSettings) nameChange(before clientSettings) string {
	for field, value := range reflect.ValueOf(s).Fields() {
		if !value.Equal(reflect.ValueOf(before).FieldByIndex(field.Index)) {
			return field.Name
		}
	}
	return ""
}

// copyChangesTo applies the changes that hooks have made to the client.
func (c *connection) copyChangesTo(r *hook.Register) hook.Result {
	now, before := c.readSettings(), c.applied
	c.applied = now
	r.Client.ID.ClientID, r.KeepAlive = now.ID, now.Keepalive
	if name := string(c.client.Properties.Username); name != r.Client.Username {
		r.Client.Username, r.Client.HasUsername = name, true
	}
	if now.SessionExpiryInterval != before.SessionExpiryInterval && r.Client.Version == packet.V5 {
		r.SessionExpiry, r.HasSessionExpiry = now.SessionExpiryInterval, true
	}
	if r.Connect != nil && now.Will != before.Will {
		will, err := readWill(c.client.Properties.Will, r.Connect.Will)
		if err != nil {
			return hook.Deny(packet.ImplementationSpecificError, "").Because("a hook has made Properties.Will invalid: " + err.Error())
		}
		r.Connect.Will = will
	}
	before.ID, before.Will = now.ID, now.Will
	before.Keepalive, before.SessionExpiryInterval = now.Keepalive, now.SessionExpiryInterval
	if now != before {
		return refuseChange(now.nameChange(before) + " of the client")
	}
	return hook.Pass()
}

// refuseLateChange ends the connection if the program has changed the client after the cluster has stored its session.
func (c *connection) refuseLateChange() {
	if c.stage != established {
		return
	}
	now := c.readSettings()
	if now == c.applied || c.isChangedLate.Swap(true) {
		return
	}
	c.plugin.s.Log.Error("the program has changed a field of a client too late; change it in OnSessionEstablish",
		"field", now.nameChange(c.applied), "client", c.applied.ID)
	c.disconnect(packets.ErrImplementationSpecificError)
}

// readWill keeps the properties of the original that mochi's type does not have. It returns nil for a client without a will.
func readWill(w mqtt.Will, original *packet.Will) (*packet.Will, error) {
	if w.Flag == 0 {
		return nil, nil //nolint:nilnil // nil is the value for no will
	}
	will := &packet.Will{Topic: w.TopicName, Payload: slices.Clone(w.Payload), QoS: w.Qos, Retain: w.Retain, Delay: w.WillDelayInterval}
	var properties packets.Properties
	if original != nil {
		will.Expiry, will.HasExpiry = original.Expiry, original.HasExpiry
		convertProperties(&properties, original.Properties)
	}
	properties.User = w.User
	will.Properties = readProperties(&properties)
	return will, (&hook.Publish{Topic: will.Topic, QoS: will.QoS, Properties: will.Properties}).Check()
}
