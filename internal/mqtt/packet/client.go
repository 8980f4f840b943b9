package packet

import (
	"cmp"
	"errors"
	"io"
	"net"
	"slices"
)

// ClientConn is the client's end of an MQTT connection. Workers, producers, subscriptions within the process and "mqadmin migrate"
// use it. Bridges and the load generator have their own readers, which reuse their buffers and skip parts of packets.
//
// One goroutine may receive while others send.
type ClientConn struct {
	net.Conn
	// Version is the protocol level of the connection. It does not change.
	Version byte

	decoder  Decoder
	readSize int
	// unread has the bytes that have arrived and are not decoded yet. The bytes before it are never overwritten,
	// because the payloads of earlier packets refer to them.
	unread []byte
}

// NewClientConn returns a connection that reads about readSize bytes at a time.
func NewClientConn(nc net.Conn, version byte, readSize int) *ClientConn {
	return &ClientConn{Conn: nc, Version: version, decoder: Decoder{Version: version, Client: true}, readSize: readSize}
}

// Connect sends CONNECT and returns the CONNACK, which may be a refusal.
func (c *ClientConn) Connect(p *Connect) (*Connack, error) {
	if err := c.Send(p); err != nil {
		return nil, err
	}
	answer, err := c.Receive()
	if ack, isConnack := answer.(*Connack); isConnack {
		return ack, nil
	}
	return nil, cmp.Or(err, errors.New("the server did not answer with an MQTT CONNACK"))
}

// Send writes the packets with one call of Write.
func (c *ClientConn) Send(packets ...Packet) error {
	var b []byte
	for _, p := range packets {
		b = Append(b, c.Version, p)
	}
	_, err := c.Write(b)
	return err
}

// Receive waits for the next packet. The caller may keep it and its payload.
func (c *ClientConn) Receive() (Packet, error) {
	for {
		if p, err := c.ReceiveBuffered(); p != nil || err != nil {
			return p, err
		}
		if err := c.fillBuffer(); err != nil {
			return nil, err
		}
	}
}

// ReceiveBuffered is Receive without waiting. It returns nil if no complete packet has been read yet.
func (c *ClientConn) ReceiveBuffered() (Packet, error) {
	p, n, err := c.decoder.Decode(c.unread)
	c.unread = c.unread[n:]
	return p, err
}

// AwaitInput waits until the next packet has begun to arrive.
func (c *ClientConn) AwaitInput() error {
	if len(c.unread) > 0 {
		return nil
	}
	return c.fillBuffer()
}

func (c *ClientConn) fillBuffer() error {
	if room := cap(c.unread) - len(c.unread); room <= c.readSize/8 {
		c.unread = slices.Grow(c.unread, c.readSize)
	}
	n, err := c.Read(c.unread[len(c.unread):cap(c.unread)])
	c.unread = c.unread[:len(c.unread)+n]
	switch {
	case n > 0: // the next read repeats the error
		return nil
	case errors.Is(err, io.EOF) && len(c.unread) > 0:
		return io.ErrUnexpectedEOF
	}
	return err
}
