package peer

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/message"
	"github.com/mqadmin/mqadmin/internal/metrics"
)

// A frame on a link is a length (four bytes, big endian, without themselves), a type, and fields.
// Integers are uvarints; strings have their length in front.
const headerSize = 4

// Types of frame.
const (
	typePublish byte = 1 // sequence, applied index, message
	typeDirect  byte = 2 // sequence, applied index, session, options, message
	typeHello   byte = 3 // start id of the sender, last sequence acknowledged to it
	typePing    byte = 4 // last sequence acknowledged to the sender (0 from the receiver)
	typeRepeat  byte = 5 // as typePublish, with Frame.Repeated

	typeWelcome byte = 16 // last sequence received
	typeAck     byte = 17 // all frames up to this sequence are answered
	typeOutcome byte = 18 // sequence, code: a frame that was not accepted
)

// Bits of the options of a Direct frame.
const (
	directQoS             = 0x03
	directRefuseIfOffline = 0x04
	directClean           = 0x08
	directSpooled         = 0x10
	directRepeated        = 0x20
)

// beginFrame appends room for the length, and the type. It returns the position of the frame.
func beginFrame(b []byte, typ byte) ([]byte, int) {
	at := len(b)
	return append(b, 0, 0, 0, 0, typ), at
}

// finishFrame writes the length of the frame at position at.
func finishFrame(b []byte, at int) []byte {
	binary.BigEndian.PutUint32(b[at:], uint32(len(b)-at-headerSize))
	return b
}

// appendNumbers appends a frame that holds only integers.
func appendNumbers(b []byte, typ byte, v ...uint64) []byte {
	b, at := beginFrame(b, typ)
	for _, n := range v {
		b = binary.AppendUvarint(b, n)
	}
	return finishFrame(b, at)
}

// appendTarget appends the fields of a Direct frame between the applied index and the message.
func (f *Frame) appendTarget(b []byte) []byte {
	b = appendString(b, f.Session.Mountpoint)
	b = appendString(b, f.Session.ClientID)
	opts := f.QoS & directQoS
	if f.RefuseIfOffline {
		opts |= directRefuseIfOffline
	}
	if f.Clean {
		opts |= directClean
	}
	if f.Spooled {
		opts |= directSpooled
	}
	if f.Repeated {
		opts |= directRepeated
	}
	b = binary.AppendUvarint(b, uint64(opts))
	b = appendString(b, f.Group)
	b = appendString(b, f.Filter)
	b = binary.AppendUvarint(b, uint64(len(f.SubscriptionIDs)))
	for _, id := range f.SubscriptionIDs {
		b = binary.AppendUvarint(b, uint64(id))
	}
	return b
}

// appendTo appends the frame as it is written to a link.
func (e *queuedFrame) appendTo(b []byte) []byte {
	b, at := beginFrame(b, e.frameType)
	return finishFrame(e.appendBody(binary.AppendUvarint(b, e.seq)), at)
}

// appendBody appends the fields behind the sequence.
func (e *queuedFrame) appendBody(b []byte) []byte {
	b = binary.AppendUvarint(b, e.applied)
	if e.direct != nil {
		b = e.direct.appendTarget(b)
	}
	return e.msg.AppendBinary(b)
}

// encodeSpoolRecord encodes a frame for a Spool: the type and the fields behind the sequence,
// which is the key of the record.
func encodeSpoolRecord(e queuedFrame) []byte {
	if e.direct != nil {
		f := *e.direct
		f.Spooled = true
		e.direct = &f
	}
	return e.appendBody(append(make([]byte, 0, e.size), e.frameType))
}

// spooledType returns the frame type of a record.
func spooledType(s Spooled) (byte, error) {
	if len(s.Frame) < 2 || s.Frame[0] != typePublish && s.Frame[0] != typeRepeat && s.Frame[0] != typeDirect {
		return 0, fmt.Errorf("spooled frame %d has an unknown format", s.Seq)
	}
	return s.Frame[0], nil
}

// appendSpooled appends the frame that a record of a Spool holds.
func appendSpooled(b []byte, s Spooled) ([]byte, error) {
	typ, err := spooledType(s)
	if err != nil {
		return b, err
	}
	b, at := beginFrame(b, typ)
	b = binary.AppendUvarint(b, s.Seq)
	return finishFrame(append(b, s.Frame[1:]...), at), nil
}

func appendString(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// frameSizeBound returns an upper bound of the encoded size, which is also close to the memory
// that the frame holds.
func frameSizeBound(f *Frame) int {
	return 64 + f.Message.Size() + len(f.Session.Mountpoint) + len(f.Session.ClientID) +
		len(f.Group) + len(f.Filter) + 5*len(f.SubscriptionIDs)
}

// fieldReader reads the fields of a frame in order. After a failure all further reads return zero
// values.
type fieldReader struct {
	b   []byte
	bad bool
}

func (r *fieldReader) uvarint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.bad, r.b = true, nil
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *fieldReader) string() string {
	n := r.uvarint()
	if n > uint64(len(r.b)) {
		r.bad, r.b = true, nil
		return ""
	}
	s := string(r.b[:n])
	r.b = r.b[n:]
	return s
}

func (r *fieldReader) err() error {
	if r.bad {
		return fmt.Errorf("frame is truncated: %w", ErrProtocol)
	}
	return nil
}

// DecodeSpooled decodes a frame from a Spool, for delivery to another node than the one it was
// spooled for.
func DecodeSpooled(s Spooled) (Frame, error) {
	typ, err := spooledType(s)
	if err != nil {
		return Frame{}, err
	}
	var f Frame
	if err := f.decode(typ, s.Frame[1:], new(message.Decoder)); err != nil {
		return Frame{}, fmt.Errorf("spooled frame %d: %w", s.Seq, err)
	}
	return f, nil
}

// decodeNumbers decodes a frame of integers. Further fields belong to later versions and are
// ignored.
func decodeNumbers(b []byte, v ...*uint64) error {
	r := fieldReader{b: b}
	for _, n := range v {
		*n = r.uvarint()
	}
	return r.err()
}

// decode decodes the fields behind the sequence. It reuses the memory of d between frames.
func (f *Frame) decode(typ byte, b []byte, d *message.Decoder) (err error) {
	r := fieldReader{b: b}
	f.Kind, f.Repeated, f.Applied = FramePublish, typ == typeRepeat, r.uvarint()
	if typ == typeDirect {
		f.decodeTarget(&r)
	}
	if err := r.err(); err != nil {
		return err
	}
	f.Message, err = d.Decode(r.b)
	return err
}

// decodeTarget decodes the fields that appendTarget appends.
func (f *Frame) decodeTarget(r *fieldReader) {
	f.Kind, f.Session = FrameDirect, message.SessionID{Mountpoint: r.string(), ClientID: r.string()}
	opts := byte(r.uvarint())
	f.QoS, f.RefuseIfOffline = opts&directQoS, opts&directRefuseIfOffline != 0
	f.Clean, f.Spooled = opts&directClean != 0, opts&directSpooled != 0
	f.Repeated = opts&directRepeated != 0
	f.Group, f.Filter = r.string(), r.string()
	n := r.uvarint()
	if n > uint64(len(r.b)) || f.QoS > 2 { // an id has at least one byte
		r.bad = true
	}
	if n > 0 && !r.bad {
		f.SubscriptionIDs = make([]uint32, n)
	}
	for i := range f.SubscriptionIDs {
		f.SubscriptionIDs[i] = uint32(r.uvarint())
	}
}

// frameReader reads the frames of a link.
type frameReader struct {
	conn         net.Conn
	buf          *bufio.Reader // reads with Read
	limit        int
	maxSilence   time.Duration // time without data after which the connection fails
	lastReceived *atomic.Int64 // set before each read, in Unix nanoseconds; may be nil
	received     *metrics.Counter
}

const frameBufferSize = 64 << 10

func newFrameReader(c net.Conn, limit int, silence time.Duration, count *metrics.Counter) *frameReader {
	f := &frameReader{conn: c, limit: limit, maxSilence: silence, received: count}
	f.buf = bufio.NewReaderSize(f, frameBufferSize)
	return f
}

// next returns the type and the fields of the next frame; they are valid until the next call.
func (f *frameReader) next() (byte, []byte, error) {
	b, err := f.buf.Peek(headerSize)
	if err == nil {
		n := int64(binary.BigEndian.Uint32(b))
		if n < 1 || n > int64(f.limit) {
			return 0, nil, fmt.Errorf("frame of %d bytes, limit %d: %w", n, f.limit, ErrProtocol)
		}
		b, err = f.readFrame(headerSize + int(n))
	}
	if errors.Is(err, io.EOF) && f.buf.Buffered() > 0 {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return 0, nil, err
	}
	return b[headerSize], b[headerSize+1:], nil
}

// readNumbers reads a frame of integers, which must have the given type.
func (f *frameReader) readNumbers(want byte, v ...*uint64) error {
	typ, b, err := f.next()
	if err != nil {
		return err
	}
	if typ != want {
		return fmt.Errorf("frame of type %d instead of %d: %w", typ, want, ErrProtocol)
	}
	return decodeNumbers(b, v...)
}

func (f *frameReader) readFrame(size int) (b []byte, err error) {
	if size > f.buf.Size() {
		b = make([]byte, size)
		_, err = io.ReadFull(f.buf, b)
		return b, err
	}
	if b, err = f.buf.Peek(size); err == nil {
		_, err = f.buf.Discard(size)
	}
	return b, err
}

// Read reads from the connection and fails after maxSilence without data.
func (f *frameReader) Read(b []byte) (int, error) {
	now := time.Now()
	f.conn.SetReadDeadline(now.Add(f.maxSilence))
	if f.lastReceived != nil {
		f.lastReceived.Store(now.UnixNano())
	}
	n, err := f.conn.Read(b)
	f.received.Add(n)
	return n, err
}
