package bridge

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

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
