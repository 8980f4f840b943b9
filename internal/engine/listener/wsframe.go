package listener

import (
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"math/bits"
	"slices"

	"github.com/coder/websocket"
)

// This file has the frames of RFC 6455 §5, without extensions. WebSocket libraries need a goroutine and two buffers for each
// connection, because they cannot interrupt a read and continue it later.

// The bits of the first two bytes of a frame.
const (
	finalBit, reservedBits, opcodeBits = 0x80, 0x70, 0x0F
	maskBit, lengthBits                = 0x80, 0x7F
)

type opcode byte

const (
	opContinuation opcode = 0
	opText         opcode = 1
	opBinary       opcode = 2
	opClose        opcode = 8
	opPing         opcode = 9
	opPong         opcode = 10
)

func (o opcode) isControl() bool { return o >= opClose }

const (
	// A length of length16 or length64 stands for the 2 or 8 bytes that follow it.
	maxShortLength, length16, length64 = 125, 126, 127
	maskSize                           = 4
	maxHeaderSize                      = 2 + 8 + maskSize
)

// appendHeader appends the header of a whole message from a server.
func appendHeader(b []byte, op opcode, length int) []byte {
	b = append(b, finalBit|byte(op))
	switch {
	case length <= maxShortLength:
		return append(b, byte(length))
	case length <= math.MaxUint16:
		return binary.BigEndian.AppendUint16(append(b, length16), uint16(length))
	}
	return binary.BigEndian.AppendUint64(append(b, length64), uint64(length))
}

func appendCloseFrame(b []byte, status websocket.StatusCode) []byte {
	if status == websocket.StatusNoStatusRcvd {
		return appendHeader(b, opClose, 0)
	}
	return binary.BigEndian.AppendUint16(appendHeader(b, opClose, 2), uint16(status))
}

// streamEnd is the reason why no further frame is decoded, and the status with which the server answers.
type streamEnd struct {
	err    error
	status websocket.StatusCode
	// isFromClient: the client has sent a close frame, and so sends nothing more.
	isFromClient bool
}

// frameDecoder extracts the payload of binary messages from the bytes of a client, which may arrive in pieces of any size.
type frameDecoder struct {
	// maxMessage limits the payload of all frames of a message; 0 is no limit.
	maxMessage int64
	// end is nil until a close frame or an invalid one has arrived.
	end *streamEnd

	// header has the first headerSize bytes of the next header.
	header     [maxHeaderSize]byte
	headerSize uint8
	// These describe the present frame. mask is rotated to fit the next byte, and control collects the payload of a control frame.
	op      opcode
	mask    uint32
	missing int64
	control []byte

	isInMessage bool
	messageSize int64
}

// decode moves the payload in b to its beginning, and returns its size.
func (d *frameDecoder) decode(b []byte, onPing func(payload []byte)) (size int) {
	for rest := b; len(rest) > 0 && d.end == nil; {
		if d.missing == 0 {
			var isComplete bool
			rest, isComplete = d.collectHeader(rest)
			if !isComplete {
				break
			}
			d.beginFrame()
		}
		if d.end != nil {
			break
		}
		part := rest[:min(d.missing, int64(len(rest)))]
		rest, d.missing = rest[len(part):], d.missing-int64(len(part))
		d.unmask(part)
		if !d.op.isControl() {
			size += copy(b[size:], part)
			continue
		}
		d.control = append(d.control, part...)
		if d.missing == 0 {
			d.endControl(onPing)
		}
	}
	return size
}

// collectHeader takes bytes until the header is complete.
func (d *frameDecoder) collectHeader(b []byte) (rest []byte, isComplete bool) {
	for d.headerSize < d.measureHeader() {
		if len(b) == 0 {
			return nil, false
		}
		n := copy(d.header[d.headerSize:d.measureHeader()], b)
		d.headerSize, b = d.headerSize+uint8(n), b[n:]
	}
	return b, true
}

// measureHeader returns the size of the header, as far as its bytes so far show.
func (d *frameDecoder) measureHeader() uint8 {
	switch second := d.header[1]; {
	case d.headerSize < 2 || second&maskBit == 0:
		return 2
	case second&lengthBits == length16:
		return 2 + 2 + maskSize
	case second&lengthBits == length64:
		return 2 + 8 + maskSize
	}
	return 2 + maskSize
}

// beginFrame checks a complete header.
func (d *frameDecoder) beginFrame() {
	h := d.header[:d.headerSize]
	d.headerSize = 0
	if h[0]&reservedBits != 0 || h[1]&maskBit == 0 {
		d.fail(websocket.StatusProtocolError, "a frame is not masked, or uses an extension")
		return
	}
	d.op, d.mask = opcode(h[0]&opcodeBits), binary.LittleEndian.Uint32(h[len(h)-maskSize:])
	d.missing = int64(h[1] & lengthBits)
	switch d.missing {
	case length16:
		d.missing = int64(binary.BigEndian.Uint16(h[2:]))
	case length64:
		d.missing = int64(binary.BigEndian.Uint64(h[2:]))
	}
	isFinal := h[0]&finalBit != 0
	switch {
	case d.missing < 0:
		d.fail(websocket.StatusProtocolError, "a frame has an invalid length")
	case d.op == opClose || d.op == opPing || d.op == opPong:
		if !isFinal || d.missing > maxShortLength {
			d.fail(websocket.StatusProtocolError, "a control frame is fragmented or too long")
		}
	case d.op > opBinary || d.isInMessage != (d.op == opContinuation):
		d.fail(websocket.StatusProtocolError, "a frame has the unexpected opcode %d", d.op)
	case d.op == opText: // [MQTT-6.0.0-1]
		d.fail(websocket.StatusUnsupportedData, "the client has sent a text message, but MQTT needs binary messages")
	case d.maxMessage > 0 && d.missing > d.maxMessage-d.messageSize:
		d.fail(websocket.StatusMessageTooBig, "a message exceeds the limit of %d bytes", d.maxMessage)
	case isFinal:
		d.isInMessage, d.messageSize = false, 0
	default:
		d.isInMessage, d.messageSize = true, d.messageSize+d.missing
	}
}

func (d *frameDecoder) unmask(b []byte) {
	wide := uint64(d.mask)<<32 | uint64(d.mask)
	for len(b) >= 8 {
		binary.LittleEndian.PutUint64(b, binary.LittleEndian.Uint64(b)^wide)
		b = b[8:]
	}
	for i := range b {
		b[i] ^= byte(d.mask)
		d.mask = bits.RotateLeft32(d.mask, -8)
	}
}

func (d *frameDecoder) endControl(onPing func([]byte)) {
	payload := d.control
	d.control = nil
	switch {
	case d.op == opPing:
		onPing(payload)
	case d.op == opPong:
	case len(payload) == 0:
		d.end = &streamEnd{io.EOF, websocket.StatusNoStatusRcvd, true}
	case len(payload) == 1:
		d.fail(websocket.StatusProtocolError, "a close frame has an incomplete status")
	default:
		d.receiveStatus(websocket.StatusCode(binary.BigEndian.Uint16(payload)))
	}
}

// receiveStatus handles a close frame. RFC 6455 §7.4 has the ranges.
func (d *frameDecoder) receiveStatus(status websocket.StatusCode) {
	const reserved, firstPrivate, lastPrivate = 1004, 3000, 4999
	isLocal := slices.Contains([]websocket.StatusCode{reserved, websocket.StatusNoStatusRcvd, websocket.StatusAbnormalClosure}, status)
	isPrivate := status >= firstPrivate && status <= lastPrivate
	isStandard := status >= websocket.StatusNormalClosure && status <= websocket.StatusBadGateway && !isLocal
	switch {
	case status == websocket.StatusNormalClosure || status == websocket.StatusGoingAway:
		d.end = &streamEnd{io.EOF, status, true}
	case isStandard || isPrivate:
		d.fail(status, "the client has closed the connection with the status %d", int(status))
		d.end.isFromClient = true
	default:
		d.fail(websocket.StatusProtocolError, "a close frame has the invalid status %d", int(status))
	}
}

func (d *frameDecoder) fail(status websocket.StatusCode, format string, args ...any) {
	d.end = &streamEnd{fmt.Errorf("WebSocket: "+format, args...), status, false}
}
