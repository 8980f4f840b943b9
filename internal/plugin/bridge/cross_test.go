package bridge

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// crossing are the messages of a test. The broker of the bridge publishes them, the remote one
// takes them.
type crossing struct {
	localBroker
	qos      byte
	receives uint16 // receive maximum of the remote broker
	count    int
	problem  chan error
	complete chan struct{} // closed when this broker has all acknowledgements
}

// DialLocal implements Broker.
func (c *crossing) DialLocal(*Config, LocalOptions) net.Conn {
	near, far := Pipe()
	go func() {
		if err := c.publish(far); err != nil {
			c.problem <- fmt.Errorf("this broker: %w", err)
		}
	}()
	return near
}

// packets calls handle for each packet of a connection until that returns nil or the connection
// ends, and writes the answers to a burst together.
func packets(nc net.Conn, handle func(out []byte, version byte, p packet.Packet) ([]byte, error)) error {
	defer nc.Close()
	d := packet.Decoder{}
	var in, out []byte
	for b := make([]byte, 5000); ; {
		p, n, err := d.Decode(in)
		if err != nil {
			return err
		}
		if p != nil {
			in = in[n:]
			if out, err = handle(out, d.Version, p); err != nil {
				return err
			}
			continue
		}
		if _, err := nc.Write(out); err != nil {
			return nil //nolint:nilerr // the test is over
		}
		out = out[:0]
		if n, err = nc.Read(b); err != nil {
			return nil //nolint:nilerr // as above
		}
		in = append(in, b[:n]...)
	}
}

// publish serves the bridge's session: it sends all messages, at most the receive maximum at a time.
func (c *crossing) publish(nc net.Conn) error {
	next, ended, room := 0, 0, 0
	return packets(nc, func(out []byte, version byte, p packet.Packet) ([]byte, error) {
		switch p := p.(type) {
		case *packet.Connect:
			room = int(p.ReceiveMaximum)
			if out = packet.Append(out, version, &packet.Connack{}); room == 1 { // until the remote broker is there
				room = 0
			}
		case *packet.Subscribe:
			out = packet.Append(out, version, &packet.Suback{PacketID: p.PacketID, Reasons: make([]packet.Reason, len(p.Subscriptions))})
		case *packet.Ack:
			switch {
			case p.Kind == packet.TypePubrec:
				out = packet.AppendAck(out, version, packet.TypePubrel, p.PacketID, packet.Success)
			case int(p.PacketID) != ended%60000+1:
				return out, fmt.Errorf("the answer to %d came as number %d", p.PacketID, ended)
			default:
				room++
				if ended++; ended == c.count {
					close(c.complete)
				}
			}
		}
		for ; room > 0 && next < c.count; next++ {
			room--
			out = packet.Append(out, version, &packet.Publish{
				Topic: fmt.Sprint("t/", next%7), QoS: c.qos, PacketID: uint16(next%60000 + 1), Payload: fmt.Append(nil, next),
			})
		}
		return out, nil
	})
}

// take serves the bridge at the remote broker.
func (c *crossing) take(nc net.Conn) {
	next, under, ended := 0, 0, 0 // ended: those under way whose last answer is in out
	err := packets(nc, func(out []byte, version byte, p packet.Packet) ([]byte, error) {
		if len(out) == 0 {
			under, ended = under-ended, 0
		}
		switch p := p.(type) {
		case *packet.Connect:
			return packet.Append(out, version, &packet.Connack{ReceiveMaximum: c.receives}), nil
		case *packet.Publish:
			if under++; under > int(c.receives) && version == packet.V5 {
				return out, fmt.Errorf("%d messages are under way, more than the receive maximum", under)
			}
			if want := fmt.Sprint(next); string(p.Payload) != want || p.Topic != fmt.Sprint("far/t/", next%7) || p.QoS != c.qos {
				return out, fmt.Errorf("%s on %s with QoS %d instead of %s", p.Payload, p.Topic, p.QoS, want)
			}
			next++
			kind := packet.TypePuback
			if c.qos == 2 {
				kind = packet.TypePubrec
			} else {
				ended++
			}
			return packet.AppendAck(out, version, kind, p.PacketID, packet.Success), nil
		case *packet.Ack:
			ended++
			return packet.AppendAck(out, version, packet.TypePubcomp, p.PacketID, packet.Success), nil
		}
		return out, nil
	})
	if err != nil {
		c.problem <- fmt.Errorf("the remote broker: %w", err)
	}
}

// TestCrossing: messages cross in their order and are acknowledged in it, however the two connections
// gather them.
func TestCrossing(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	for _, qos := range []byte{1, 2} {
		for _, version := range []byte{packet.V311, packet.V5} {
			t.Run(fmt.Sprintf("QoS %d, level %d", qos, version), func(t *testing.T) {
				c := &crossing{qos: qos, receives: 20, count: 20_000, problem: make(chan error, 10), complete: make(chan struct{})}
				cfg := testConfig("b", listen(t, "127.0.0.1:0", c.take))
				cfg.Version, cfg.Rules = version, []Rule{{Pattern: "#", Out: true, QoS: qos, Remote: "far"}}
				s, _ := newSet(c)
				s.Configure([]*Config{cfg})
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				done := make(chan struct{})
				go func() { defer close(done); s.Run(ctx) }()
				select {
				case <-c.complete:
				case err := <-c.problem:
					t.Error(err)
				case <-ctx.Done():
					t.Error("not all messages have crossed")
				}
				cancel()
				<-done
			})
		}
	}
}
