package embedded

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// Publish sends a message to the subscribers on all nodes, without authorization. It calls OnPublish and OnPublished, and
// returns when the message is stored. After an error the message may still arrive.
func (s *Server) Publish(topic string, payload []byte, retain bool, qos byte) error {
	return s.InjectPacket(s.inline, packets.Packet{
		FixedHeader: packets.FixedHeader{Type: packets.Publish, Qos: qos, Retain: retain}, TopicName: topic, Payload: payload, PacketID: uint16(qos),
	})
}

// InjectPacket is Publish with properties, for an inline client from NewClient. It accepts only PUBLISH packets.
func (s *Server) InjectPacket(cl *mqtt.Client, pk packets.Packet) error {
	if pk.FixedHeader.Type != packets.Publish || !cl.Net.Inline {
		return errors.New("InjectPacket accepts only a PUBLISH of an inline client")
	}
	if err := s.start(); err != nil {
		return err
	}
	if s.node.alive.Err() != nil {
		return s.node.explainEnd()
	}
	pk.Origin, pk.Created, pk.ProtocolVersion = cl.ID, time.Now().Unix(), cl.Properties.ProtocolVersion
	s.injected.Add(1)
	before := readEnvelope(&pk)
	var refusal error
	if err := s.guard("OnPublish", func() { pk, refusal = s.hooks.OnPublish(cl, pk) }); err != nil {
		return err
	}
	before.packetID = pk.PacketID // no acknowledgement needs it
	switch changed := before.nameChange(&pk); {
	case errors.Is(refusal, packets.CodeSuccessIgnore):
		pk.Ignore = true
	case refusal != nil:
		return refusal
	case changed != "":
		return newChangeError(changed)
	case !pk.Ignore:
		if err := s.routePacket(cl.ID, &pk); err != nil {
			return err
		}
	}
	_ = s.guard("OnPublished", func() { s.hooks.OnPublished(cl, pk) }) // an error would make the caller repeat a stored message
	return nil
}

func (s *Server) routePacket(clientID string, pk *packets.Packet) error {
	var m hook.Publish
	readPublish(&m, pk)
	s.plugin.limitExpiry(&m)
	if err := m.Check(); err != nil {
		return fmt.Errorf("invalid message: %w", err)
	}
	r, err := s.acquireRun()
	if err != nil {
		return err
	}
	defer r.use.RUnlock()
	err = r.broker.Inline().Publish(r.ctx, clientID, &packet.Publish{
		Topic: m.Topic, Payload: slices.Clone(m.Payload), QoS: m.QoS, Retain: m.Retain, Properties: m.Properties, Expiry: m.Expiry, HasExpiry: m.HasExpiry,
	})
	switch {
	case s.node.isAborted.Load():
		return ErrClosed
	case errors.Is(err, context.Canceled):
		return errors.New("the node stopped before it had stored the message")
	}
	return err
}

// acquireRun returns a run whose message store stays open until the caller releases run.use.
func (s *Server) acquireRun() (*run, error) {
	for {
		r, err := s.awaitRun(context.Background())
		if err != nil {
			return nil, err
		}
		r.use.RLock()
		if r.ctx.Err() == nil {
			return r, nil
		}
		r.use.RUnlock()
	}
}
