package peer

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// A frame on a link is a length (four bytes, big endian, without themselves), a type, and fields.
// Integers are uvarints; strings have their length in front.
const headerSize = 4

// Types of frame. Type 5 is no longer used.
const (
	typePublish   byte = 1 // sequence, applied index, message
	typeDirect    byte = 2 // sequence, applied index, session, options, message
	typeHello     byte = 3 // start id of the sender, last sequence acknowledged to it
	typePing      byte = 4 // last sequence acknowledged to the sender; from the receiver 0, and the ids of listArriving
	typeAddressed byte = 6 // sequence, applied index, options, recipients, message
	typeEnvelope  byte = 7 // sequence, 0, header, message
	typeReference byte = 8 // sequence, 0, header, size of the payload, message without its payload

	typeCompressed byte = 9 // sequence, compressed header of an envelope without a message

	typeWelcome byte = 16 // last sequence received
	typeAck     byte = 17 // all frames up to this sequence are answered
	typeOutcome byte = 18 // sequence, code: a frame that was not accepted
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
	return finishFrame(fields.AppendNumbers(b, v...), at)
}

func checkFields(r *fields.Reader) error {
	if r.Err != nil {
		return fmt.Errorf("frame is truncated: %w", ErrProtocol)
	}
	return nil
}

// decodeNumbers decodes a frame of integers. Further fields belong to later versions and are
// ignored.
func decodeNumbers(b []byte, v ...*uint64) error {
	r := fields.Reader{Rest: b}
	for _, n := range v {
		*n = r.Number()
	}
	return checkFields(&r)
}

// lastData is the time at which data last arrived on a connection.
type lastData struct{ monotonic.Atomic }

// isRecent reports whether data arrived within 70 % of keepAlive. That is longer than a running node takes between two
// pings, one lost segment included.
func (t *lastData) isRecent() bool {
	at := t.Load()
	return at != 0 && monotonic.Now().Sub(at) <= keepAlive*7/10
}

// frameReader reads the frames of a link.
type frameReader struct {
	conn         net.Conn
	buf          *bufio.Reader // reads with Read
	limit        int
	maxSilence   time.Duration // time without data after which the connection fails
	lastReceived *lastData     // set before each read; may be nil
	received     *metrics.Counter
	// arrivedAt is BelowTLS.ArrivedAt. It may be nil if all frames are small.
	arrivedAt func() monotonic.Instant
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
			return 0, nil, fmt.Errorf("a message of %d bytes exceeds the limit of %d bytes for messages between nodes: %w", n, f.limit, ErrProtocol)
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

// hasNext reports whether the next frame is complete in the buffer. Reading it then leaves the earlier frames valid.
func (f *frameReader) hasNext() bool {
	b, _ := f.buf.Peek(f.buf.Buffered())
	return len(b) >= headerSize && int64(len(b)-headerSize) >= int64(binary.BigEndian.Uint32(b))
}

// readNumbers reads a frame of integers, which must have the given type.
func (f *frameReader) readNumbers(want byte, v ...*uint64) error {
	typ, b, err := f.next()
	if err != nil {
		return err
	}
	if typ != want {
		return fmt.Errorf("received a cluster message of type %d, but expected type %d: %w", typ, want, ErrProtocol)
	}
	return decodeNumbers(b, v...)
}

func (f *frameReader) readFrame(size int) (b []byte, err error) {
	if size > f.buf.Size() {
		b = make([]byte, size)
		_, err = io.ReadFull(f.buf, b)
		return b, err
	}
	b, err = f.buf.Peek(size)
	if err == nil {
		_, err = f.buf.Discard(size)
	}
	return b, err
}

// Read reads from the connection and fails after maxSilence without data. It waits in two halves, so that a pause of this
// process or its machine, however long, uses up only one of them.
func (f *frameReader) Read(b []byte) (int, error) {
	for since := monotonic.Now(); ; {
		if f.lastReceived != nil {
			f.lastReceived.Store(since)
		}
		n, err := f.readUntil(b, since.Time().Add(f.maxSilence/2))
		if isTimeout(n, err) && !f.hasArrivalAfter(since) {
			n, err = f.readUntil(b, time.Now().Add(f.maxSilence/2))
		}
		if !isTimeout(n, err) || !f.hasArrivalAfter(since) {
			f.received.Add(n)
			return n, err
		}
		since = f.arrivedAt() // a part of a TLS record has arrived
	}
}

func (f *frameReader) readUntil(b []byte, deadline time.Time) (int, error) {
	f.conn.SetReadDeadline(deadline)
	return f.conn.Read(b)
}

func (f *frameReader) hasArrivalAfter(t monotonic.Instant) bool {
	return f.arrivedAt != nil && f.arrivedAt() > t
}

func isTimeout(n int, err error) bool { return n == 0 && errors.Is(err, os.ErrDeadlineExceeded) }

// optionQoS has the only bits of the options of typeDirect that are in use. typeAddressed has no options any more.
const optionQoS = 0x03

// queuedFrame is a frame that waits to be written or answered.
type queuedFrame struct {
	seq        uint64
	applied    uint64
	msg        *message.Message
	frameType  byte
	owned      bool        // see Publish.Owned
	keepsPlace bool        // see Envelope.KeepsPlace
	mayWait    bool        // the frame may be queued while the link is down
	recipients []Recipient // of typeAddressed
	header     []byte      // of an envelope, or the target of typeDirect
	reply      Reply       // nil once answered
	// size is an upper bound of the encoded size, which is also close to the memory that the frame holds.
	size int
}

// frameOverhead bounds the bytes of a frame that are neither message nor names.
const frameOverhead = 64

func (f *Publish) toQueued() queuedFrame {
	e := queuedFrame{applied: f.Applied, msg: f.Message, frameType: typePublish, owned: f.Owned, size: frameOverhead + f.Message.Size()}
	if f.Addressed {
		e.frameType, e.recipients = typeAddressed, f.Recipients
		for _, r := range f.Recipients {
			e.size += len(r.ClientID) + binary.MaxVarintLen16 + binary.MaxVarintLen64
		}
	}
	return e
}

func (f *Direct) toQueued() queuedFrame {
	b := fields.AppendStrings(make([]byte, 0, 128), f.Session.Mountpoint, f.Session.ClientID)
	b = append(b, f.QoS&optionQoS)
	b = binary.AppendUvarint(fields.AppendStrings(b, f.Group, f.Filter), uint64(len(f.SubscriptionIDs)))
	for _, id := range f.SubscriptionIDs {
		b = binary.AppendUvarint(b, uint64(id))
	}
	return queuedFrame{applied: f.Applied, msg: f.Message, frameType: typeDirect, header: b, size: frameOverhead + len(b) + f.Message.Size()}
}

// appendTo appends the frame as it is written to the connection to which c belongs.
func (e *queuedFrame) appendTo(b []byte, c *compressor) []byte {
	b, at := beginFrame(b, e.frameType)
	if e.frameType == typeCompressed {
		return finishFrame(c.appendSteps(fields.AppendNumbers(b, e.seq), e.header), at)
	}
	b = fields.AppendNumbers(b, e.seq, e.applied)
	switch e.frameType {
	case typeDirect:
		b = append(b, e.header...)
	case typeEnvelope:
		b = append(binary.AppendUvarint(b, uint64(len(e.header))), e.header...)
	case typeReference:
		b = append(binary.AppendUvarint(b, uint64(len(e.header))), e.header...)
		return finishFrame(appendReference(b, e.msg), at)
	case typeAddressed:
		b = fields.AppendNumbers(b, 0, uint64(len(e.recipients)))
		for _, r := range e.recipients {
			b = binary.AppendUvarint(fields.AppendStrings(b, r.ClientID), r.Stamp)
		}
	}
	return finishFrame(e.msg.AppendBinary(b), at)
}

// frameDecoder decodes the frames of one stream.
type frameDecoder struct {
	messages message.Decoder
	payloads *knownPayloads
	from     message.NodeID
	publish  Publish  // the memory of each Publish
	envelope Envelope // and of each Envelope
}

// decode decodes the fields behind the sequence. The frame is valid until the next call; its fields stay valid. For typeCompressed,
// b is the expanded header.
func (d *frameDecoder) decode(typ byte, b []byte) (_ Frame, err error) {
	if typ == typeCompressed {
		d.envelope = Envelope{Header: b}
		return &d.envelope, nil
	}
	r := fields.Reader{Rest: b}
	if typ == typeDirect {
		return d.decodeDirect(&r)
	}
	if typ == typeEnvelope || typ == typeReference {
		return d.decodeEnvelope(typ, &r)
	}
	f := &d.publish
	*f = Publish{Applied: r.Number()}
	if typ == typeAddressed {
		f.decodeRecipients(&r)
	}
	f.Message, err = d.decodeMessage(&r)
	return f, err
}

// decodeMessage decodes the last field of a frame.
func (d *frameDecoder) decodeMessage(r *fields.Reader) (*message.Message, error) {
	if err := checkFields(r); err != nil {
		return nil, err
	}
	if len(r.Rest) > frameBufferSize { // the messages of one decoder share memory, so a queued one would keep its large neighbours
		return new(message.Decoder).Decode(r.Rest)
	}
	return d.messages.Decode(r.Rest)
}

func (f *Publish) decodeRecipients(r *fields.Reader) {
	f.Addressed = true
	r.Number() // the options
	if n := r.Count(); n > 0 {
		f.Recipients = make([]Recipient, n)
	}
	for i := range f.Recipients {
		f.Recipients[i] = Recipient{ClientID: r.Text(), Stamp: r.Number()}
	}
}

// decodeDirect decodes a frame of typeDirect.
func (d *frameDecoder) decodeDirect(r *fields.Reader) (_ Frame, err error) {
	f := &Direct{Applied: r.Number(), Session: message.SessionID{Mountpoint: r.Text(), ClientID: r.Text()}}
	f.QoS = byte(r.Number()) & optionQoS
	f.Group, f.Filter = r.Text(), r.Text()
	if n := r.Count(); n > 0 {
		f.SubscriptionIDs = make([]uint32, n)
	}
	for i := range f.SubscriptionIDs {
		f.SubscriptionIDs[i] = uint32(r.Number())
	}
	if f.QoS > 2 {
		r.Fail()
	}
	f.Message, err = d.decodeMessage(r)
	return f, err
}
