package loadgen

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// HandshakeTime is the default limit for connecting and subscribing.
const HandshakeTime = 20 * time.Second

// closeTime is how long a client waits for the broker to close the connection after DISCONNECT.
const closeTime = 2 * time.Second

var errClosed = errors.New("the server closed the connection")

// Login says how a client connects.
type Login struct {
	Address string
	// TLS is nil for plain TCP, and Dial for a net.Dialer.
	TLS  *tls.Config
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	Version            byte
	ID, User, Password string
	Durable            bool
	// SessionExpiry and ReceiveMaximum apply to MQTT 5. With 0, there is no limit.
	SessionExpiry  time.Duration
	ReceiveMaximum uint16
	// KeepAlive also limits each read and write after the handshake, unless it is 0.
	KeepAlive time.Duration
	// Filter is subscribed to with QoS, unless it is empty.
	Filter string
	QoS    byte

	// Buffer is the initial size of the read buffer.
	Buffer int
	// Patience replaces HandshakeTime, unless it is 0.
	Patience time.Duration
}

// Conn is the connection of a client after CONNACK. One goroutine may read from it, and several may write.
type Conn struct {
	net.Conn
	Version byte

	socket    net.Conn // below TLS
	address   string
	connack   *packet.Connack
	keepAlive time.Duration
	buf       []byte
	in        []byte // the part of buf that was read and not parsed yet
	// read is Conn.Read, until timeArrivals replaces it with a function that also sets arrived.
	read    func([]byte) (int, error)
	arrived time.Time
}

// Dial connects, logs in, and subscribes if the login has a filter.
func Dial(ctx context.Context, l Login) (*Conn, error) {
	deadline := time.Now().Add(cmp.Or(l.Patience, HandshakeTime))
	if l.Dial == nil {
		l.Dial = (&net.Dialer{Deadline: deadline}).DialContext
	}
	socket, err := l.Dial(ctx, "tcp", l.Address)
	if err != nil {
		return nil, explainUnreachable(l.Address, err)
	}
	c := &Conn{Conn: socket, Version: l.Version, socket: socket, address: l.Address, buf: make([]byte, max(l.Buffer, 256))}
	if l.TLS != nil {
		cfg := l.TLS.Clone()
		host, _, _ := net.SplitHostPort(l.Address) // it has just been dialed
		cfg.ServerName = cmp.Or(cfg.ServerName, host)
		c.Conn = tls.Client(socket, cfg)
	}
	c.read = c.Conn.Read
	defer context.AfterFunc(ctx, c.Abort)()
	c.SetDeadline(deadline)
	if err = c.logIn(l); err == nil && l.Filter != "" {
		err = c.Subscribe(l.QoS, l.Filter)
	}
	if err != nil {
		c.Abort()
		return nil, err
	}
	c.SetDeadline(time.Time{})
	c.keepAlive = l.KeepAlive
	return c, nil
}

func explainUnreachable(address string, err error) error {
	if op, ok := errors.AsType[*net.OpError](err); ok { // its text repeats the address
		err = op.Err
	}
	return fmt.Errorf("%w to %s: %w", ErrUnreachable, address, err)
}

func (c *Conn) logIn(l Login) error {
	hello := &packet.Connect{
		Version: l.Version, ClientID: l.ID, CleanStart: !l.Durable, KeepAlive: uint16(l.KeepAlive.Seconds()),
		ReceiveMaximum: cmp.Or(l.ReceiveMaximum, math.MaxUint16), RequestProblem: true,
		Username: l.User, HasUsername: l.User != "", Password: []byte(l.Password), HasPassword: l.Password != "",
	}
	if l.Durable {
		hello.SessionExpiry, hello.HasSessionExpiry = cmp.Or(uint32(l.SessionExpiry.Seconds()), math.MaxUint32), true
	}
	if err := c.Send(hello); err != nil {
		return explainUnreachable(c.address, err)
	}
	f, err := c.Expect(packet.TypeConnack)
	if err == nil {
		c.connack, err = decodeFrame[*packet.Connack](f, c.Version)
	}
	if err != nil {
		return explainUnreachable(c.address, fmt.Errorf("waiting for CONNACK: %w", err))
	}
	if c.connack.Reason.Failed() {
		return &RefusedError{Address: c.address, Request: packet.TypeConnect, Reason: c.connack.Reason}
	}
	return nil
}

// decodeFrame decodes all fields of a frame, whose kind must be that of P.
func decodeFrame[P packet.Packet](f Frame, version byte) (decoded P, err error) {
	p, _, err := (&packet.Decoder{Version: version, Client: true}).Decode(f.raw)
	if err != nil {
		return decoded, fmt.Errorf("%w: %w", ErrMisbehaved, err)
	}
	return p.(P), nil
}

// Subscribe waits until the filters are granted.
func (c *Conn) Subscribe(qos byte, filters ...string) error {
	if err := c.sendSubscribe(qos, filters...); err != nil {
		return err
	}
	return c.ExpectSuback(qos, filters...)
}

func (c *Conn) sendSubscribe(qos byte, filters ...string) error {
	sub := &packet.Subscribe{PacketID: 1}
	for _, filter := range filters {
		sub.Subscriptions = append(sub.Subscriptions, message.Subscription{Filter: filter, QoS: qos})
	}
	return c.Send(sub)
}

// ExpectSuback reads a SUBACK that grants the filters.
func (c *Conn) ExpectSuback(qos byte, filters ...string) error {
	f, err := c.Expect(packet.TypeSuback)
	if err != nil {
		return fmt.Errorf("subscribing to %s at %s: %w", filters[0], c.address, err)
	}
	return c.checkSuback(f, qos, filters...)
}

func (c *Conn) checkSuback(f Frame, qos byte, filters ...string) error {
	suback, err := decodeFrame[*packet.Suback](f, c.Version)
	if err != nil {
		return err
	}
	if len(suback.Reasons) != len(filters) {
		return fmt.Errorf("%w: SUBACK has %d reasons for %d filters", ErrMisbehaved, len(suback.Reasons), len(filters))
	}
	for i, reason := range suback.Reasons {
		if byte(reason) < qos {
			reason = packet.QoSNotSupported
		}
		if reason.Failed() {
			return &RefusedError{Address: c.address, Request: packet.TypeSubscribe, Topic: filters[i], Reason: reason}
		}
	}
	return nil
}

// Send writes one packet.
func (c *Conn) Send(p packet.Packet) error { return c.writePackets(packet.Append(nil, c.Version, p)) }

func (c *Conn) writePackets(b []byte) error {
	if len(b) == 0 {
		return nil
	}
	if c.keepAlive > 0 {
		c.SetWriteDeadline(time.Now().Add(c.keepAlive))
	}
	_, err := c.Write(b)
	return err
}

// Expect reads the next packet, which must be of the given kind. An acknowledgement must be positive.
func (c *Conn) Expect(kind packet.Type) (Frame, error) {
	for {
		f, err := c.takeFrame()
		switch {
		case err != nil:
			return f, err
		case f.raw == nil:
			if err := c.fillBuffer(); err != nil {
				return f, err
			}
		case f.kind != kind:
			return f, explainUnexpected(f)
		case f.reason.Failed() && kind != packet.TypeDisconnect:
			return f, fmt.Errorf("%s has the reason %q", kind, f.reason)
		default:
			return f, nil
		}
	}
}

func explainUnexpected(f Frame) error {
	if f.kind == packet.TypeDisconnect {
		return fmt.Errorf("%w: %s", errClosed, f.reason)
	}
	return fmt.Errorf("%w: unexpected %s", ErrMisbehaved, f.kind)
}

// takeFrame returns the next packet in the buffer, without reading.
func (c *Conn) takeFrame() (Frame, error) {
	f, err := parseFrame(c.in, c.Version)
	c.in = c.in[len(f.raw):]
	return f, err
}

// handleFrames calls handle for each complete packet in the buffer, except PINGRESP.
func (c *Conn) handleFrames(handle func(Frame) error) error {
	for {
		f, err := c.takeFrame()
		if err != nil || f.raw == nil {
			return err
		}
		if f.kind == packet.TypePingresp {
			continue
		}
		if err := handle(f); err != nil {
			return err
		}
	}
}

// fillBuffer reads more bytes behind those that are not parsed yet.
func (c *Conn) fillBuffer() error {
	n := copy(c.buf, c.in)
	if n == len(c.buf) {
		c.buf = append(c.buf, make([]byte, len(c.buf))...)
	}
	if c.keepAlive > 0 {
		c.SetReadDeadline(time.Now().Add(c.keepAlive))
	}
	m, err := c.read(c.buf[n:])
	c.in = c.buf[:n+m]
	switch {
	case m > 0:
		return nil
	case errors.Is(err, io.EOF):
		return errClosed
	}
	return err
}

// Disconnect returns when the broker has closed the connection, and so has read everything before.
func (c *Conn) Disconnect() {
	defer c.Abort()
	c.SetDeadline(time.Now().Add(closeTime))
	if c.Send(&packet.Disconnect{}) == nil {
		_, _ = io.Copy(io.Discard, c.Conn) // the connection ends either way
	}
}

// Abort closes the connection without a trace in the kernel's tables (TIME_WAIT), so that many thousands can follow.
func (c *Conn) Abort() {
	if tcp, ok := c.socket.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0) // fails only if it is closed already
	}
	c.socket.Close()
}
