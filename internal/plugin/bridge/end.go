package bridge

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/netio"
)

const (
	// connectTimeout limits the time until CONNACK.
	connectTimeout = 20 * time.Second
	// maxBuffered limits the bytes that wait in one direction of a bridge. Beyond it the remote broker is not read, and
	// messages of QoS 0 for it are dropped. Those of QoS 1 and 2 for it are limited by the session.
	maxBuffered = 8 << 20
)

var errNoConnack = errors.New("the connection was closed without a response to CONNECT")

// describeError returns the text of a connection's error without its addresses, whose port differs each time.
func describeError(err error) string {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Err.Error()
	}
	if errors.Is(err, io.EOF) {
		return "the connection was closed"
	}
	return err.Error()
}

// refusal is a CONNACK that refuses.
type refusal struct {
	reason packet.Reason
	text   string
}

func (r *refusal) Error() string {
	if r.text == "" {
		return "CONNECT was refused: " + r.reason.String()
	}
	return "CONNECT was refused: " + r.reason.String() + ": " + r.text
}

// end is one of the two connections of a bridge: as a client of this broker, or of the
// remote one.
type end struct {
	nc      net.Conn
	version byte
	ack     *packet.Connack
	dec     packet.Decoder
	store   []byte // buf is a part of it
	buf     []byte // data that was read and not decoded

	silence    time.Duration // longest time without data; 0 for no limit
	maxMessage int           // largest remaining length of a PUBLISH that is read; 0 for no limit
	readAt     atomic.Int64  // when data last came, in Unix nanoseconds

	try func(b []byte) int // writes as much to nc as possible without waiting; nil if it cannot

	mu      sync.Mutex // guards the fields below
	unsent  []byte
	rest    []byte // is written before unsent: nc did not take it at once
	spare   []byte // becomes unsent
	writing bool
	more    sync.Cond // there is something to write, or no more
	closed  bool
}

// open sends CONNECT over a new connection, which it closes if that fails.
func open(ctx context.Context, nc net.Conn, c *packet.Connect) (*end, error) {
	e := &end{nc: nc, version: c.Version, dec: packet.Decoder{Version: c.Version, Client: true, Reuse: true}, try: tryWrite(nc)}
	e.more.L = &e.mu
	e.maxMessage = maxControl
	stop := context.AfterFunc(ctx, func() { nc.Close() })
	p, err := e.roundTrip(c)
	e.maxMessage = 0
	e.ack, _ = p.(*packet.Connack)
	_, isUnreadable := errors.AsType[*packet.Error](err)
	op, _ := errors.AsType[*net.OpError](err)
	switch {
	case !stop():
		err = fmt.Errorf("no response to CONNECT: %w", ctx.Err())
	case isUnreadable:
		err = fmt.Errorf("the response to CONNECT is not MQTT; check that the address belongs to an MQTT listener: %w", err)
	case op != nil && op.Op == "remote error": // TLS 1.3 refuses a certificate after the handshake
	case err != nil:
		err = errNoConnack
	case e.ack == nil:
		err = fmt.Errorf("expected CONNACK in response to CONNECT, but received %s", p.Type())
	case e.ack.Reason.Failed():
		err = &refusal{e.ack.Reason, e.ack.ReasonString}
	}
	if err != nil {
		nc.Close()
		return nil, err
	}
	return e, nil
}

// roundTrip writes a packet and returns the next incoming one.
func (e *end) roundTrip(p packet.Packet) (packet.Packet, error) {
	if _, err := e.nc.Write(packet.Append(nil, e.version, p)); err != nil {
		return nil, err
	}
	return e.next()
}

// sendAndAwaitAck sends SUBSCRIBE or UNSUBSCRIBE and waits for its acknowledgement.
func (e *end) sendAndAwaitAck(p packet.Packet) error {
	answer, err := e.roundTrip(p)
	for ; err == nil; answer, err = e.next() {
		switch a := answer.(type) {
		case *packet.Suback:
			for _, r := range a.Reasons {
				if r.Failed() {
					return fmt.Errorf("SUBSCRIBE was refused: %s %s", r, a.ReasonString)
				}
			}
			return nil
		case *packet.Unsuback:
			return nil
		case *packet.Disconnect:
			return &disconnect{a.Reason, a.ReasonString}
		}
	}
	return err
}

// maxQoS returns the highest QoS that the other side accepts.
func (e *end) maxQoS() byte {
	if e.ack.HasMaximumQoS {
		return e.ack.MaximumQoS
	}
	return 2
}

// put adds a packet to the data that is written next. It returns false if the packet is too large
// for the other side.
func (e *end) put(p packet.Packet) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	var fits bool
	e.unsent, fits = packet.AppendLimit(e.unsent, e.version, p, e.ack.MaximumPacketSize, true)
	return fits
}

// acknowledge is put for an acknowledgement.
func (e *end) acknowledge(kind packet.Type, pid uint16, r packet.Reason) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.unsent = packet.AppendAck(e.unsent, e.version, kind, pid, r)
}

// flush writes the packets of put, as much as possible without waiting, so that a burst needs no
// other goroutine. write writes the rest.
func (e *end) flush() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.writing { // the writing goroutine continues with it
		return
	}
	if e.try != nil && len(e.rest) == 0 && len(e.unsent) > 0 && !e.closed {
		b := e.take()
		e.mu.Unlock()
		n := e.try(b)
		e.mu.Lock()
		e.writing = false
		if n < len(b) {
			e.rest = b[n:]
		} else {
			e.recycle(b)
		}
	}
	if len(e.rest)+len(e.unsent) > 0 {
		e.more.Signal()
	}
}

// countUnsent returns the number of bytes that wait to be written.
func (e *end) countUnsent() int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.rest) + len(e.unsent)
}

// write writes the rest of flush, until close or an error.
func (e *end) write() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	for {
		for !e.closed && (e.writing || len(e.rest)+len(e.unsent) == 0) {
			e.more.Wait()
		}
		if e.closed {
			return net.ErrClosed
		}
		b := e.take()
		e.mu.Unlock()
		_, err := e.nc.Write(b)
		e.mu.Lock()
		e.writing = false
		if err != nil {
			return err
		}
		e.recycle(b)
	}
}

// take returns the data that the caller has to write next. The caller has locked e.mu.
func (e *end) take() []byte {
	e.writing = true
	if b := e.rest; len(b) > 0 {
		e.rest = nil
		return b
	}
	b := e.unsent
	e.unsent, e.spare = e.spare[:0], nil
	return b
}

// recycle keeps the memory of written data for the next. The caller has locked e.mu.
func (e *end) recycle(b []byte) {
	if cap(b) > cap(e.spare) && cap(b) <= maxBuffered/8 {
		e.spare = b
	}
}

// close ends the connection, with a DISCONNECT if the other side takes it at once.
func (e *end) close() {
	e.mu.Lock()
	was, torn := e.closed, len(e.rest) > 0 || e.writing // a packet may have been written in part
	e.closed = true
	e.mu.Unlock()
	e.more.Signal()
	if !was && !torn {
		_ = e.nc.SetWriteDeadline(time.Now().Add(time.Second))
		_, _ = e.nc.Write(packet.Append(nil, e.version, &packet.Disconnect{})) // it ends either way
	}
	e.nc.Close()
}

// tryWrite returns a function that writes to nc without waiting and returns the number of written
// bytes. It returns nil for TLS, which can only wait.
func tryWrite(nc net.Conn) func(b []byte) int {
	if p, ok := nc.(*pipeEnd); ok {
		return p.out.tryWrite
	}
	return netio.TryWriter(nc)
}

const (
	// readSize is the size of a read.
	readSize = 32 << 10
	// maxControl limits the size of all packets but PUBLISH.
	maxControl = 1 << 20
)

// oversized is a PUBLISH beyond end.maxMessage, without its payload and properties.
type oversized struct{ *packet.Publish }

// next returns the next packet. Its content is valid until the next call.
func (e *end) next() (packet.Packet, error) {
	for {
		size, err := e.dec.Size(e.buf)
		switch {
		case err != nil:
			return nil, err
		case size == 0:
		case packet.Type(e.buf[0]>>4) != packet.TypePublish && size > maxControl:
			return nil, fmt.Errorf("a %s packet of %d bytes exceeds the limit of %d bytes", packet.Type(e.buf[0]>>4), size, maxControl)
		case packet.Type(e.buf[0]>>4) == packet.TypePublish && e.maxMessage > 0 && size-e.headerSize() > e.maxMessage:
			return e.skipPublish(size)
		case size <= len(e.buf):
			p, _, err := e.dec.Decode(e.buf)
			e.buf = e.buf[size:]
			return p, err
		}
		if err := e.fill(size); err != nil {
			return nil, err
		}
	}
}

// headerSize returns the size of the complete fixed header at the front of the buffer.
func (e *end) headerSize() int {
	_, n := binary.Uvarint(e.buf[1:])
	return 1 + n
}

// skipPublish reads the topic and the identifier of a PUBLISH, and discards the rest without holding it in memory.
func (e *end) skipPublish(size int) (packet.Packet, error) {
	p, at := &packet.Publish{Dup: e.buf[0]&0x08 != 0, QoS: e.buf[0] >> 1 & 3}, e.headerSize()+2
	if err := e.fillTo(at); err != nil {
		return nil, err
	}
	topicEnd := at + int(binary.BigEndian.Uint16(e.buf[at-2:]))
	idEnd := topicEnd + 2*int(min(p.QoS, 1))
	if idEnd > size {
		return nil, errors.New("the topic length declared in a PUBLISH packet exceeds the size of the packet")
	}
	if err := e.fillTo(idEnd); err != nil {
		return nil, err
	}
	if p.Topic = string(e.buf[at:topicEnd]); p.QoS > 0 {
		p.PacketID = binary.BigEndian.Uint16(e.buf[topicEnd:])
	}
	for size > len(e.buf) {
		size, e.buf = size-len(e.buf), e.buf[len(e.buf):]
		if err := e.fill(0); err != nil {
			return nil, err
		}
	}
	e.buf = e.buf[size:]
	return oversized{p}, nil
}

// fillTo reads until the buffer has size bytes.
func (e *end) fillTo(size int) (err error) {
	for err == nil && len(e.buf) < size {
		err = e.fill(size)
	}
	return err
}

// fill reads more data, into a buffer with room for size bytes. Packets that were decoded before are not valid afterwards.
func (e *end) fill(size int) error {
	if room := max(size-len(e.buf), readSize/2); cap(e.buf)-len(e.buf) < room {
		if cap(e.store) < len(e.buf)+room || cap(e.store) > 2*(len(e.buf)+room)+readSize {
			e.store = make([]byte, max(len(e.buf)+room, readSize))
		}
		e.buf = e.store[:copy(e.store[:cap(e.store)], e.buf)]
	}
	if e.silence > 0 {
		_ = e.nc.SetReadDeadline(time.Now().Add(e.silence)) // fails only if it is closed
	}
	n, err := e.nc.Read(e.buf[len(e.buf):cap(e.buf)])
	if e.buf = e.buf[:len(e.buf)+n]; n > 0 {
		e.noteRead()
		return nil
	}
	if t, ok := errors.AsType[net.Error](err); ok && t.Timeout() {
		return errSilent
	}
	return err
}

func (e *end) noteRead()           { e.readAt.Store(time.Now().UnixNano()) }
func (e *end) lastRead() time.Time { return time.Unix(0, e.readAt.Load()) }

// buffered reports whether the next packet may be there already.
func (e *end) buffered() bool {
	n, err := e.dec.Size(e.buf)
	return err != nil || n > 0 && len(e.buf) >= n
}
