package session

import (
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

func subscribeTo(filter string) *packet.Subscribe {
	return &packet.Subscribe{PacketID: 9, Subscriptions: []message.Subscription{{Filter: filter}}}
}

// TestPublishBehindSubscribe: packets sent directly after SUBSCRIBE and UNSUBSCRIBE take effect
// after them.
func TestPublishBehindSubscribe(t *testing.T) {
	for _, version := range []byte{packet.V311, packet.V5} {
		for qos := byte(0); qos <= 2; qos++ {
			bubble(t, func(*Settings) {}, func(n *node) {
				n.router.delay = time.Second
				c := n.join(version, &packet.Connect{ClientID: "c", CleanStart: true})
				pub := func(text string) *packet.Publish {
					return &packet.Publish{Topic: "own", QoS: qos, PacketID: uint16(min(qos, 1)), Payload: []byte(text)}
				}
				c.send(subscribeTo("other"), subscribeTo("own"), pub("first"))
				time.Sleep(time.Minute)
				got := map[string]int{}
				for _, p := range c.settled() {
					if p, ok := p.(*packet.Publish); ok {
						got[string(p.Payload)]++
					}
				}
				if got["first"] != 1 {
					t.Errorf("MQTT %d, QoS %d: a PUBLISH behind SUBSCRIBE came %d times", version, qos, got["first"])
				}
				if qos == 2 {
					c.send(ackOf(packet.TypePubrel, 1))
				}
				c.send(&packet.Unsubscribe{PacketID: 10, Filters: []string{"own"}}, pub("second"))
				time.Sleep(time.Minute)
				for _, p := range c.settled() {
					if p, ok := p.(*packet.Publish); ok {
						t.Errorf("MQTT %d, QoS %d: %q came behind UNSUBSCRIBE", version, qos, p.Payload)
					}
				}
			})
		}
	}
}

// TestDisconnectBehindSubscribe: a client that disconnects directly after SUBSCRIBE finds its
// subscription when it returns.
func TestDisconnectBehindSubscribe(t *testing.T) {
	bubble(t, func(*Settings) {}, func(n *node) {
		n.router.delay = time.Second
		c := n.join(packet.V311, &packet.Connect{ClientID: "c"})
		c.send(subscribeTo("own"), &packet.Disconnect{})
		if _, ok := c.recv().(*packet.Suback); !ok {
			t.Error("no SUBACK came")
		}
		c.closed()
		if subs := n.router.Subscriptions(message.SessionID{ClientID: "c"}); len(subs) != 1 {
			t.Errorf("the session has the subscriptions %v", subs)
		}
	})
}
