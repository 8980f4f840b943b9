package scale

import (
	"fmt"
	"strconv"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// These clients use QoS 2. Unlike those of package simulation, they keep no history, whose cost would hide that of the brokers.

// window is the number of messages that a client has in flight.
const window = 50

func (p *pair) connect(n *simulation.Node, id string) *mqtttest.Conn {
	conn, err := n.DialMQTT(p.T.Context(), id)
	p.must(err)
	c := mqtttest.New(conn, packet.V5)
	p.T.Cleanup(func() { c.Close() })
	_, err = c.Connect(&packet.Connect{Version: packet.V5, ClientID: id, ReceiveMaximum: window, SessionExpiry: message.NeverExpires, HasSessionExpiry: true})
	p.must(err)
	return c
}

// publish sends as many messages as the collection has. expiry may be 0, and delayOf may be nil. Both are in seconds.
func (p *pair) publish(expiry uint32, delayOf func(number int) int) {
	c := p.connect(p.first, "publisher")
	defer c.Close()
	c.Timeout = time.Minute
	for first := 0; first < p.size; first += window {
		var messages, releases []packet.Packet
		for i := first; i < min(first+window, p.size); i++ {
			topic, id := "jobs/all", uint16(i-first+1)
			if p.topics == manyTopics {
				topic = fmt.Sprint("jobs/", i)
			}
			if delayOf != nil {
				topic = fmt.Sprint("$delayed/", delayOf(i), "/", topic)
			}
			messages = append(messages, &packet.Publish{Topic: topic, QoS: 2, PacketID: id, Payload: fmt.Append(nil, i), Expiry: expiry, HasExpiry: expiry > 0})
			releases = append(releases, &packet.Ack{Kind: packet.TypePubrel, PacketID: id})
		}
		p.exchange(c, messages)
		p.exchange(c, releases)
	}
}

// exchange sends packets, and expects a positive acknowledgement for each.
func (p *pair) exchange(c *mqtttest.Conn, packets []packet.Packet) {
	p.must(c.Send(packets...))
	for range packets {
		if ack, err := mqtttest.Expect[*packet.Ack](c); err != nil || ack.Reason.Failed() {
			p.T.Fatalf("%s: the publisher got %+v, %v", p.operation, ack, err)
		}
	}
}

// reaction is what a consumer does with each message.
type reaction int

const (
	ignore reaction = iota
	complete
	reject
	rejectOnce
)

// connectWorkers connects a member of the group g to each node.
func (p *pair) connectWorkers(r reaction) {
	for _, n := range p.Nodes {
		p.subscribe(n, "worker-"+n.Name, "$share/g/jobs/#", r)
	}
}

// subscribe replaces the connection of a consumer, and returns after its SUBACK.
func (p *pair) subscribe(n *simulation.Node, id, filter string, r reaction) {
	c, subscribed := p.connect(n, id), make(chan struct{})
	p.must(c.Send(&packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: filter, QoS: 2}}}))
	p.consumers.Go(func() {
		defer c.Close()
		for in, err := c.Receive(); err == nil; in, err = c.Receive() { // a failed Send shows here too
			switch in := in.(type) {
			case *packet.Suback:
				close(subscribed)
			case *packet.Publish:
				if r != ignore {
					c.Send(&packet.Ack{Kind: packet.TypePubrec, PacketID: in.PacketID, Reason: p.chooseReason(r, in)})
				}
			case *packet.Ack:
				p.completed.Add(1)
				c.Send(&packet.Ack{Kind: packet.TypePubcomp, PacketID: in.PacketID})
			}
		}
	})
	select {
	case <-subscribed:
	case <-time.After(time.Minute):
		p.T.Fatalf("%s: %s got no SUBACK", p.operation, id)
	}
}

func (p *pair) chooseReason(r reaction, m *packet.Publish) packet.Reason {
	number, _ := strconv.Atoi(string(m.Payload))
	if r == reject || r == rejectOnce && !p.wasRejected[number].Swap(true) {
		return packet.UnspecifiedError
	}
	return packet.Success
}
