// Package mqtttest is the raw MQTT client of the tests. Unlike a client library, it sends any packet at
// any time, acknowledges nothing by itself, and reads only when it is asked to.
package mqtttest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

var (
	// ErrMalformed is returned when the broker has sent an invalid packet.
	ErrMalformed = errors.New("the broker sent an invalid packet")
	// ErrPartial accompanies the error of the connection when only a part of a packet has arrived.
	ErrPartial = errors.New("only a part of a packet has arrived")
)

const (
	readSize   = 4096 // the least free space for a read
	shownBytes = 40   // of a packet in an error
)

// Conn is the client's end of a connection. Once Version is set, one goroutine may send while another one receives.
type Conn struct {
	net.Conn
	// Version is the protocol level. If it is 0, the first CONNECT that is sent sets it.
	Version byte
	// Timeout limits the wait for each packet. If it is 0, the deadline of the connection applies.
	Timeout time.Duration

	unread bytes.Buffer
}

// New returns a client on an open connection, such as a pipe or a TLS connection.
func New(conn net.Conn, version byte) *Conn { return &Conn{Conn: conn, Version: version} }

// Dial opens a TCP connection, and sends nothing.
func Dial(ctx context.Context, address string) (*Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return &Conn{Conn: conn}, nil
}

// Join is Dial and Connect. ctx limits both steps, but not the life of the connection.
func Join(ctx context.Context, address string, hello *packet.Connect) (*Conn, *packet.Connack, error) {
	c, err := Dial(ctx, address)
	if err != nil {
		return nil, nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = c.Close() })() // a broker that is paused does not answer
	ack, err := c.Connect(hello)
	if err != nil {
		return nil, ack, err
	}
	return c, ack, nil
}

// Connect sends CONNECT and returns the answer. A refusal is an error, and any error closes the connection.
func (c *Conn) Connect(hello *packet.Connect) (*packet.Connack, error) {
	ack, err := Ask[*packet.Connack](c, hello)
	if err == nil && ack.Reason != packet.Success {
		err = fmt.Errorf("refused with CONNACK %+v", ack)
	}
	if err != nil {
		_ = c.Close()
		return ack, fmt.Errorf("connecting %.100q: %w", hello.ClientID, err)
	}
	return ack, nil
}

// Subscribe subscribes to one filter. It returns an error unless the next packet grants the QoS.
func (c *Conn) Subscribe(filter string, qos byte) error {
	ack, err := Ask[*packet.Suback](c, &packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: filter, QoS: qos}}})
	if err == nil && !slices.Equal(ack.Reasons, []packet.Reason{packet.Reason(qos)}) {
		err = fmt.Errorf("got SUBACK %+v", ack)
	}
	if err != nil {
		return fmt.Errorf("subscribing to %q: %w", filter, err)
	}
	return nil
}

// Encode returns the bytes of packets.
func Encode(version byte, packets ...packet.Packet) (b []byte) {
	for _, p := range packets {
		b = packet.Append(b, version, p)
	}
	return b
}

// Send sends packets in one write.
func (c *Conn) Send(packets ...packet.Packet) error {
	for _, p := range packets {
		if hello, ok := p.(*packet.Connect); ok && c.Version == 0 {
			c.Version = hello.Version
		}
	}
	_, err := c.Write(Encode(c.Version, packets...))
	return err
}

// Receive returns the next packet, which the caller may keep. After a timeout, it can be called again.
func (c *Conn) Receive() (packet.Packet, error) {
	p, _, err := c.ReceiveRaw()
	return p, err
}

// ReceiveRaw is Receive, and also returns the bytes of the packet.
func (c *Conn) ReceiveRaw() (packet.Packet, []byte, error) {
	if c.Timeout > 0 {
		_ = c.SetReadDeadline(time.Now().Add(c.Timeout)) // fails only if the read does too
	}
	decoder := packet.Decoder{Version: c.Version, Client: true}
	for {
		p, size, err := decoder.Decode(c.unread.Bytes())
		if err != nil {
			return nil, nil, c.describeError(ErrMalformed, err)
		}
		if p != nil {
			raw := bytes.Clone(c.unread.Next(size))
			if publish, ok := p.(*packet.Publish); ok && len(publish.Payload) > 0 {
				publish.Payload = raw[size-len(publish.Payload):] // the next read overwrites the buffer
			}
			return p, raw, nil
		}
		if err := c.fillBuffer(); err != nil {
			return nil, nil, err
		}
	}
}

// Read returns the bytes that follow the last received packet.
func (c *Conn) Read(b []byte) (int, error) {
	if c.unread.Len() > 0 {
		return c.unread.Read(b)
	}
	return c.Conn.Read(b)
}

// Expect returns the next packet, or an error if it is not a P.
func Expect[P packet.Packet](c *Conn) (P, error) {
	got, err := c.Receive()
	p, ok := got.(P)
	if err == nil && !ok {
		err = fmt.Errorf("got %v %+v, want %T", got.Type(), got, p)
	}
	return p, err
}

// Ask is Send and Expect.
func Ask[P packet.Packet](c *Conn, request packet.Packet) (answer P, err error) {
	if err := c.Send(request); err != nil {
		return answer, err
	}
	return Expect[P](c)
}

// fillBuffer reads once. If bytes arrive together with an error, the next read reports the error.
func (c *Conn) fillBuffer() error {
	c.unread.Grow(readSize)
	free := c.unread.AvailableBuffer()
	n, err := c.Conn.Read(free[:cap(free)])
	c.unread.Write(free[:n])
	switch {
	case n > 0 || err == nil:
		return nil
	case c.unread.Len() > 0:
		return c.describeError(ErrPartial, err)
	default:
		return err
	}
}

func (c *Conn) describeError(kind, cause error) error {
	return fmt.Errorf("%w (% x): %w", kind, c.unread.Bytes()[:min(c.unread.Len(), shownBytes)], cause)
}
