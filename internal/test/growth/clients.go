package growth

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
)

// window is the number of requests that a client sends before it reads their answers.
const window = 200

// nameItem returns a long name. The names have a long common prefix, and their order is unrelated to their numbers.
func (s *site) nameItem(i int) string {
	return fmt.Sprintf("%s-%s%.6x", s.name, strings.Repeat("assembly-line-", 8), sha256.Sum256(fmt.Append(nil, i)))
}

// makePayload returns 200 bytes, or 20 KB for every hundredth message.
func makePayload(i int) []byte {
	if i%100 == 1 {
		return fillPayload(i, 20_000)
	}
	return fillPayload(i, 200)
}

func fillPayload(i, size int) []byte {
	word := fmt.Appendf(nil, "%x ", sha256.Sum256(fmt.Append(nil, i)))
	return bytes.Repeat(word, size/len(word)+1)[:size]
}

// connect starts a durable session of MQTT 5 with some subscriptions.
func (s *site) connect(ctx context.Context, clientID string, filters ...string) (*mqtttest.Conn, error) {
	c, _, err := mqtttest.Join(ctx, s.node.MQTT, &packet.Connect{Version: packet.V5, ClientID: clientID, SessionExpiry: 86400, HasSessionExpiry: true})
	if err != nil {
		return nil, fmt.Errorf("connecting a client to %s: %w", s.node.Name, err)
	}
	for part := range slices.Chunk(filters, window) {
		request := &packet.Subscribe{PacketID: 1}
		for _, filter := range part {
			request.Subscriptions = append(request.Subscriptions, message.Subscription{Filter: filter, QoS: 2})
		}
		ack, err := mqtttest.Ask[*packet.Suback](c, request)
		if err == nil && slices.ContainsFunc(ack.Reasons, func(r packet.Reason) bool { return r != 2 }) {
			err = fmt.Errorf("the reason codes are %v", ack.Reasons)
		}
		if err != nil {
			return nil, fmt.Errorf("subscribing on %s: %w", s.node.Name, err)
		}
	}
	return c, nil
}

// leaveSession starts a durable session, and disconnects.
func (s *site) leaveSession(ctx context.Context, clientID string, filters ...string) error {
	c, err := s.connect(ctx, clientID, filters...)
	if err != nil {
		return err
	}
	defer c.Close()
	return c.Send(&packet.Disconnect{})
}

// publish sends count messages at QoS 2, and returns when the node has accepted them all.
func (s *site) publish(ctx context.Context, count int, describe func(i int) packet.Publish) error {
	c, _, err := mqtttest.Join(ctx, s.node.MQTT, &packet.Connect{Version: packet.V5, ClientID: "publisher-" + s.name, CleanStart: true})
	if err != nil {
		return err
	}
	defer c.Close()
	for first := 0; first < count; first += window {
		var messages, releases []packet.Packet
		for i := first; i < min(first+window, count); i++ {
			m := describe(i)
			m.QoS, m.PacketID = 2, uint16(i-first+1)
			messages, releases = append(messages, &m), append(releases, &packet.Ack{Kind: packet.TypePubrel, PacketID: m.PacketID})
		}
		for _, requests := range [][]packet.Packet{messages, releases} {
			if err := exchange(c, requests); err != nil {
				return fmt.Errorf("publishing on %s: %w", s.node.Name, err)
			}
		}
	}
	return nil
}

func exchange(c *mqtttest.Conn, requests []packet.Packet) error {
	if err := c.Send(requests...); err != nil {
		return err
	}
	for range requests {
		ack, err := mqtttest.Expect[*packet.Ack](c)
		if err != nil {
			return err
		}
		if ack.Reason >= packet.UnspecifiedError {
			return fmt.Errorf("a message was refused with the reason code %v", ack.Reason)
		}
	}
	return nil
}

// publishItems sends a message for each item to PREFIX/SITE/ITEM.
func (s *site) publishItems(ctx context.Context, prefix string, count int) error {
	return s.publish(ctx, count, func(i int) packet.Publish {
		return packet.Publish{Topic: prefix + "/" + s.name + "/" + s.nameItem(i), Payload: makePayload(i)}
	})
}

// reject turns jobs into dead letters. send publishes count jobs for the groups with these filters. The worker's session ends afterwards.
func (s *site) reject(ctx context.Context, filters []string, count int, send func() error) error {
	c, err := s.connect(ctx, "worker-"+s.name, filters...)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := send(); err != nil {
		return err
	}
	for range count {
		job, err := mqtttest.Expect[*packet.Publish](c)
		if err == nil {
			err = c.Send(&packet.Ack{Kind: packet.TypePubrec, PacketID: job.PacketID, Reason: packet.UnspecifiedError})
		}
		if err != nil {
			return fmt.Errorf("rejecting a job on %s: %w", s.node.Name, err)
		}
	}
	if err := c.Send(&packet.Pingreq{}); err != nil {
		return err
	}
	if _, err := mqtttest.Expect[*packet.Pingresp](c); err != nil {
		return err
	}
	return s.run(ctx, "session delete worker-{site} --yes")
}
