package loadgen

import (
	"encoding/binary"
	"fmt"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// Frame has the parts of a packet that the clients need. Unlike packet.Decoder, it skips the topic and the properties, which
// would cost allocations. It is valid until its connection reads again.
type Frame struct {
	PacketID uint16 // of a PUBLISH or an acknowledgement
	Payload  []byte

	kind   packet.Type
	qos    byte
	reason packet.Reason // of an acknowledgement or a DISCONNECT
	raw    []byte        // the whole packet; nil if it has not arrived completely
}

// parseFrame reads the packet at the front of b.
func parseFrame(b []byte, version byte) (Frame, error) {
	const maxHeader = 5
	if len(b) < 2 {
		return Frame{}, nil
	}
	size, width := binary.Uvarint(b[1:min(len(b), maxHeader)])
	if width == 0 && len(b) >= maxHeader {
		return Frame{}, fmt.Errorf("%w: remaining length %x", ErrMisbehaved, b[1:maxHeader])
	}
	end := 1 + width + int(size)
	if width == 0 || len(b) < end {
		return Frame{}, nil
	}
	f := Frame{kind: packet.Type(b[0] >> 4), qos: b[0] >> 1 & 3, raw: b[:end]}
	if !f.parseBody(b[1+width:end], version) {
		return Frame{}, fmt.Errorf("%w: malformed %s %x", ErrMisbehaved, f.kind, b[:min(end, 32)])
	}
	return f, nil
}

func (f *Frame) parseBody(body []byte, version byte) (ok bool) {
	switch f.kind {
	case packet.TypePublish:
		return f.parsePublish(body, version)
	case packet.TypePuback, packet.TypePubrec, packet.TypePubrel, packet.TypePubcomp:
		if len(body) < 2 {
			return false
		}
		f.PacketID, body = binary.BigEndian.Uint16(body), body[2:]
	case packet.TypeDisconnect:
	default:
		return true
	}
	if len(body) > 0 {
		f.reason = packet.Reason(body[0])
	}
	return true
}

func (f *Frame) parsePublish(body []byte, version byte) (ok bool) {
	if len(body) < 2 {
		return false
	}
	at := 2 + int(binary.BigEndian.Uint16(body))
	if f.qos > 0 {
		at += 2
	}
	if len(body) < at {
		return false
	}
	if f.qos > 0 {
		f.PacketID = binary.BigEndian.Uint16(body[at-2:])
	}
	if version == packet.V5 {
		properties, width := binary.Uvarint(body[at:])
		if width <= 0 || properties > uint64(len(body)-at-width) {
			return false
		}
		at += width + int(properties)
	}
	f.Payload = body[at:]
	return true
}

// AppendAck appends a positive acknowledgement, which is the same in all versions.
func AppendAck(b []byte, kind packet.Type, id uint16) []byte {
	return packet.AppendAck(b, packet.V311, kind, id, packet.Success)
}
