package session

import (
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// pings sends PINGREQ and waits until nothing moves. It requires PINGRESP and returns all other
// packets.
func (c *client) pings() (rest []packet.Packet) {
	c.t.Helper()
	c.send(&packet.Pingreq{})
	answered := false
	for _, p := range c.settled() {
		if _, ok := p.(*packet.Pingresp); ok {
			answered = true
		} else {
			rest = append(rest, p)
		}
	}
	if !answered {
		c.t.Error("PINGREQ had no answer")
	}
	return rest
}

// kinds returns the types of packets, and the payloads of PUBLISHes.
func kinds(list []packet.Packet) (out []string) {
	for _, p := range list {
		switch p := p.(type) {
		case *packet.Publish:
			out = append(out, string(p.Payload))
		case *packet.Ack:
			out = append(out, fmt.Sprint(p.Kind, " ", p.PacketID))
		default:
			out = append(out, fmt.Sprintf("%T", p))
		}
	}
	return out
}

func text(topic string, qos byte, id uint16, payload string) *packet.Publish {
	return &packet.Publish{Topic: topic, QoS: qos, PacketID: id, Payload: []byte(payload)}
}

// TestAcksPassWaitingPublish: while a PUBLISH waits for a SUBSCRIBE or for PausePublishes, PINGREQ is
// answered and acknowledgements make room in the in-flight window.
func TestAcksPassWaitingPublish(t *testing.T) {
	for _, paused := range []bool{false, true} {
		for _, version := range []byte{packet.V311, packet.V5} {
			t.Run(fmt.Sprintf("paused=%v/%d", paused, version), func(t *testing.T) {
				bubble(t, func(s *Settings) { s.MaxInflight = 1 }, func(n *node) {
					c := n.join(version, &packet.Connect{ClientID: "c", CleanStart: true, KeepAlive: 10, ReceiveMaximum: 1})
					c.subscribe("in", 2)
					n.router.delay = time.Minute
					if paused {
						n.m.PausePublishes(true, true)
					} else {
						c.send(subscribeTo("more"))
					}
					c.send(text("out", 2, 7, "late"), text("out", 1, 8, "later"), ackOf(packet.TypePubrel, 7))
					for i, payload := range []string{"one", "two", "three"} {
						m := &message.Message{ID: message.ID{Origin: 2, Sequence: uint64(i)}, Topic: "in", Payload: []byte(payload), QoS: byte(1 + i%2)}
						n.router.Publish(m, PublishOptions{}, func(PublishResult) {})
					}
					got := c.pings()
					steps := []packet.Packet{
						ackOf(packet.TypePuback, 1), ackOf(packet.TypePubrec, 2), ackOf(packet.TypePubcomp, 2), ackOf(packet.TypePuback, 3),
					}
					for _, p := range steps {
						c.send(p)
						got = append(got, c.pings()...)
					}
					if d := cmp.Diff([]string{"one", "two", "PUBREL 2", "three"}, kinds(got)); d != "" {
						t.Error(d)
					}
					for range 5 { // longer than the keep-alive in total
						time.Sleep(10 * time.Second)
						if got := kinds(c.pings()); got != nil {
							t.Errorf("%v came before the PUBLISH could be handled", got)
						}
					}
					n.m.PausePublishes(false, false)
					time.Sleep(10 * time.Second)
					want := []string{"PUBREC 7", "PUBACK 8", "PUBCOMP 7"}
					if !paused {
						want = append([]string{"*packet.Suback"}, want...)
					}
					if d := cmp.Diff(want, kinds(c.settled())); d != "" {
						t.Error(d)
					}
				})
			})
		}
	}
}

// TestOrderBehindSubscribe: all packets behind a SUBSCRIBE take effect in the order in which they
// were sent, whether the client stays or not, and the broker stores at most maxDeferred bytes of
// them.
func TestOrderBehindSubscribe(t *testing.T) {
	for _, ends := range []string{"stays", "disconnects"} {
		t.Run(ends, func(t *testing.T) {
			bubble(t, func(*Settings) {}, func(n *node) {
				other := n.join(packet.V311, &packet.Connect{ClientID: "other", CleanStart: true})
				other.subscribe("own", 0)
				n.router.delay = time.Second
				c := n.join(packet.V311, &packet.Connect{ClientID: "c", CleanStart: true})
				const count, size = 40, maxDeferred / 10
				var want []string
				sent := make(chan struct{})
				for i := range count {
					want = append(want, fmt.Sprintf("%0*d", size, i))
				}
				want[7] = fmt.Sprintf("%0*d", 2*maxDeferred, 7) // larger than maxDeferred
				go func() {
					defer close(sent)
					for i, payload := range want {
						if i%15 == 0 {
							c.send(subscribeTo("own"))
						}
						if i%15 == 10 {
							c.send(&packet.Unsubscribe{PacketID: 10, Filters: []string{"own"}})
						}
						c.send(text("own", 0, 0, payload))
					}
					if ends == "disconnects" {
						c.send(&packet.Disconnect{})
					}
				}()
				time.Sleep(time.Second / 2)
				select {
				case <-sent:
					t.Error("the broker took everything at once")
				default:
				}
				time.Sleep(time.Minute)
				<-sent
				var own []string
				for i, payload := range want {
					if i%15 < 10 {
						own = append(own, payload)
					}
				}
				if got := kinds(publishesOf(other.settled())); !cmp.Equal(want, got) {
					t.Errorf("another subscriber got %d of %d messages, or in another order", len(got), len(want))
				}
				if got := kinds(publishesOf(c.settled())); ends == "stays" && !cmp.Equal(own, got) {
					t.Errorf("the client got %d of its own messages, want %d", len(got), len(own))
				}
			})
		})
	}
}

// Decoded packets take far more memory than maxDeferred, so a flood of SUBSCRIBEs is handled in several commands.
func TestConsecutiveSubscribesAreBounded(t *testing.T) {
	bubble(t, func(*Settings) {}, func(n *node) {
		c := n.join(packet.V311, &packet.Connect{ClientID: "c", CleanStart: true})
		n.router.delay = time.Second
		const count = 3 * maxSubscribeBatch
		for range count {
			c.send(subscribeTo("t"))
		}
		time.Sleep(time.Second / 2)
		answered := 0
		for range 4 {
			time.Sleep(time.Second)
			batch := len(c.settled())
			if answered += batch; batch > maxSubscribeBatch {
				t.Errorf("%d packets shared a command", batch)
			}
		}
		if answered != count {
			t.Errorf("%d of %d packets were answered", answered, count)
		}
	})
}

// halfClosed is a connection that ends after a number of bytes.
type halfClosed struct {
	net.Conn
	left int
}

func (h *halfClosed) Read(b []byte) (int, error) {
	if h.left == 0 {
		return 0, io.EOF
	}
	n, err := h.Conn.Read(b[:min(len(b), h.left)])
	h.left -= n
	return n, err
}

// TestEndBehindSubscribe: packets received before the end of the connection take effect.
func TestEndBehindSubscribe(t *testing.T) {
	bubble(t, func(*Settings) {}, func(n *node) {
		other := n.join(packet.V311, &packet.Connect{ClientID: "other", CleanStart: true})
		other.subscribe("t", 0)
		n.router.delay = time.Second
		var sent []byte
		for _, p := range []packet.Packet{&packet.Connect{Version: 4, ClientID: "c", CleanStart: true}, subscribeTo("x"), text("t", 0, 0, "last")} {
			sent = packet.Append(sent, 4, p)
		}
		n.wrap = func(nc net.Conn) net.Conn { return &halfClosed{nc, len(sent)} }
		c := n.dial(packet.V311)
		_, _ = c.nc.Write(sent)
		time.Sleep(time.Minute)
		if got := kinds(other.settled()); !cmp.Equal([]string{"last"}, got) {
			t.Errorf("a subscriber got %v", got)
		}
		if got := kinds(c.settled()); !cmp.Equal([]string{"*packet.Connack", "*packet.Suback"}, got) {
			t.Errorf("the client got %v", got)
		}
	})
}

func publishesOf(list []packet.Packet) (out []packet.Packet) {
	for _, p := range publishes(list) {
		out = append(out, p)
	}
	return out
}
