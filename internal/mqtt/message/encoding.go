package message

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/maphash"
)

// formatMessage is the first byte of an encoded Message.
const formatMessage = 1

// Bits of the flags byte of an encoded Message.
const (
	flagQoS        = 0x03
	flagRetain     = 0x04
	flagExpires    = 0x08
	flagProperties = 0x10
	// flagRetainedLonger announces a field behind the payload. Older versions ignore both.
	flagRetainedLonger = 0x20
	flagImmediate      = 0x40 // older versions ignore it
	// flagOrigin announces a field behind that of flagRetainedLonger. Older versions ignore both.
	flagOrigin = 0x80
)

// Bits of the flags byte of encoded Properties.
const (
	propFormat      = 0x01
	propCorrelation = 0x02
	propEmptyType   = 0x04 // members that do not know it pass on none
)

// AppendBinary appends the message in its record format: format byte, flags,
// ID, then length-prefixed fields.
func (m *Message) AppendBinary(b []byte) []byte {
	return m.AppendAfterPayload(append(m.AppendBeforePayload(b), m.Payload...))
}

// AppendBeforePayload appends the first part of AppendBinary.
func (m *Message) AppendBeforePayload(b []byte) []byte {
	flags := m.QoS & flagQoS
	if m.Retain {
		flags |= flagRetain
	}
	if m.Expires != 0 {
		flags |= flagExpires
	}
	if m.Properties != nil {
		flags |= flagProperties
	}
	if m.RetainedLonger != 0 {
		flags |= flagRetainedLonger
	}
	if m.IsImmediate {
		flags |= flagImmediate
	}
	if m.Origin != nil {
		flags |= flagOrigin
	}
	b = append(b, formatMessage, flags)
	b = m.ID.AppendBinary(b)
	if m.Expires != 0 {
		b = binary.AppendUvarint(b, uint64(m.Expires))
	}
	b = appendString(b, m.Mountpoint)
	b = appendString(b, m.Topic)
	b = appendString(b, m.Publisher)
	if m.Properties != nil {
		b = m.Properties.appendBinary(b)
	}
	return binary.AppendUvarint(b, uint64(len(m.Payload)))
}

// AppendAfterPayload appends the last part of AppendBinary, which is usually empty.
func (m *Message) AppendAfterPayload(b []byte) []byte {
	if m.RetainedLonger != 0 {
		b = binary.AppendUvarint(b, uint64(m.RetainedLonger))
	}
	if m.Origin != nil {
		b = m.Origin.appendBinary(b)
	}
	return b
}

func (p *Properties) appendBinary(b []byte) []byte {
	var flags byte
	if p.HasFormat {
		flags |= propFormat
	}
	if p.HasCorrelation {
		flags |= propCorrelation
	}
	if p.EmptyContentType {
		flags |= propEmptyType
	}
	b = append(b, flags, p.PayloadFormat)
	b = appendString(b, p.ContentType)
	b = appendString(b, p.ResponseTopic)
	b = appendBytes(b, p.CorrelationData)
	b = binary.AppendUvarint(b, uint64(len(p.User)))
	for _, u := range p.User {
		b = appendString(b, u.Name)
		b = appendString(b, u.Value)
	}
	return b
}

// Decode decodes a message that fills b. It copies all data, so b may be reused. Bytes behind the
// known fields are fields of a later version, from a node that was upgraded first, and are ignored.
func Decode(b []byte) (*Message, error) { return new(Decoder).Decode(b) }

// ReadID returns the ID of an encoded message.
func ReadID(encoded []byte) (ID, error) {
	id, _, err := DecodeID(encoded[min(2, len(encoded)):]) // it follows the format and the flags
	return id, err
}

// Decoder decodes consecutive messages. Parts that are equal to those of recent messages, such as the
// topic, share their memory.
type Decoder struct {
	last   *names  // of the last record
	recent []names // by the hash of their record; nil until the second message
	memory Memory
}

// names are the common strings of the messages of one publisher to one topic.
type names struct {
	record                       []byte // as encoded
	mountpoint, topic, publisher string
}

const (
	// recentNames is the number of names that a Decoder remembers, as the messages of many
	// publishers alternate.
	recentNames = 128
	// longestNames is the largest record of names that is remembered.
	longestNames = 256
)

var namesSeed = maphash.MakeSeed()

// Decode is as the function of that name.
func (d *Decoder) Decode(b []byte) (*Message, error) {
	m, err := d.decode(b)
	if err != nil {
		return nil, fmt.Errorf("decoding message: %w", err)
	}
	return m, nil
}

func (d *Decoder) decode(b []byte) (*Message, error) {
	if len(b) < 2 {
		return nil, ErrTruncated
	}
	if b[0] != formatMessage {
		return nil, ErrFormat
	}
	flags := b[1]
	m := d.memory.New()
	m.QoS, m.Retain, m.IsImmediate = flags&flagQoS, flags&flagRetain != 0, flags&flagImmediate != 0
	r := reader{b: b[2:]}
	m.ID = r.id()
	if flags&flagExpires != 0 {
		m.Expires = int64(r.uvarint())
	}
	m.Mountpoint, m.Topic, m.Publisher = d.readNames(&r)
	if flags&flagProperties != 0 {
		m.Properties = r.properties()
	}
	m.Payload = d.memory.Copy(r.raw())
	if flags&flagRetainedLonger != 0 {
		m.RetainedLonger = uint32(r.uvarint())
	}
	if flags&flagOrigin != 0 {
		m.Origin = r.readOrigin()
	}
	if m.QoS > 2 && r.err == nil {
		r.err = fmt.Errorf("QoS %d", m.QoS)
	}
	return m, r.err
}

// readNames reads the names, which are mostly those of a recent record.
func (d *Decoder) readNames(r *reader) (mountpoint, topic, publisher string) {
	if n := d.last; n != nil && bytes.HasPrefix(r.b, n.record) {
		r.b = r.b[len(n.record):]
		return n.mountpoint, n.topic, n.publisher
	}
	b := r.b
	first, second, third := r.raw(), r.raw(), r.raw()
	record := b[:len(b)-len(r.b)]
	if r.err != nil || d.memory.single || len(record) > longestNames {
		return string(first), string(second), string(third)
	}
	if d.recent == nil {
		d.recent = make([]names, recentNames)
	}
	n := &d.recent[maphash.Bytes(namesSeed, record)%recentNames]
	if !bytes.Equal(n.record, record) {
		*n = names{append(n.record[:0], record...), string(first), string(second), string(third)}
	}
	d.last = n
	return n.mountpoint, n.topic, n.publisher
}

func (r *reader) properties() *Properties {
	p := &Properties{}
	flags := r.byte()
	p.HasFormat = flags&propFormat != 0
	p.HasCorrelation = flags&propCorrelation != 0
	p.EmptyContentType = flags&propEmptyType != 0
	p.PayloadFormat = r.byte()
	p.ContentType = r.string()
	p.ResponseTopic = r.string()
	if c := r.bytes(); p.HasCorrelation {
		p.CorrelationData = c
	}
	n := r.uvarint()
	if n > uint64(len(r.b)/2) { // each pair takes two bytes at least
		r.fail(ErrTruncated)
		return p
	}
	if n > 0 {
		p.User = make([]UserProperty, n)
	}
	for i := range p.User {
		p.User[i] = UserProperty{Name: r.string(), Value: r.string()}
	}
	return p
}

func appendString(b []byte, s string) []byte {
	b = binary.AppendUvarint(b, uint64(len(s)))
	return append(b, s...)
}

func appendBytes(b, s []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(s)))
	return append(b, s...)
}

// reader consumes a record from the front; after the first error every
// further read returns zero, so callers check err once.
type reader struct {
	b   []byte
	err error
}

func (r *reader) fail(err error) {
	if r.err == nil {
		r.err, r.b = err, nil
	}
}

func (r *reader) byte() byte {
	if len(r.b) == 0 {
		r.fail(ErrTruncated)
		return 0
	}
	v := r.b[0]
	r.b = r.b[1:]
	return v
}

func (r *reader) uvarint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.fail(ErrTruncated)
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *reader) id() ID {
	id, rest, err := DecodeID(r.b)
	if err != nil {
		r.fail(err)
		return ID{}
	}
	r.b = rest
	return id
}

// raw returns the next length-prefixed field without copying it.
func (r *reader) raw() []byte {
	n := r.uvarint()
	if n > uint64(len(r.b)) {
		r.fail(ErrTruncated)
		return nil
	}
	v := r.b[:n]
	r.b = r.b[n:]
	return v
}

func (r *reader) string() string { return string(r.raw()) }

func (r *reader) bytes() []byte {
	v := r.raw()
	if len(v) == 0 {
		return nil
	}
	return append([]byte(nil), v...)
}

// DecodePreview decodes a message without its properties, and with at most maxPayload bytes of its payload.
// It also returns the size of the whole payload. Unlike Decode, it needs little memory for a large message.
func DecodePreview(b []byte, maxPayload int) (m *Message, payloadSize int, err error) {
	if len(b) < 2 {
		return nil, 0, fmt.Errorf("decoding message: %w", ErrTruncated)
	}
	if b[0] != formatMessage {
		return nil, 0, fmt.Errorf("decoding message: %w", ErrFormat)
	}
	flags, r := b[1], reader{b: b[2:]}
	m = &Message{QoS: flags & flagQoS, Retain: flags&flagRetain != 0, IsImmediate: flags&flagImmediate != 0, ID: r.id()}
	if flags&flagExpires != 0 {
		m.Expires = int64(r.uvarint())
	}
	m.Mountpoint, m.Topic, m.Publisher = r.string(), r.string(), r.string()
	if flags&flagProperties != 0 {
		r.skipProperties()
	}
	payload := r.raw()
	if flags&flagRetainedLonger != 0 {
		m.RetainedLonger = uint32(r.uvarint())
	}
	if r.err != nil {
		return nil, 0, fmt.Errorf("decoding message: %w", r.err)
	}
	if n := min(len(payload), maxPayload); n > 0 {
		m.Payload = bytes.Clone(payload[:n])
	}
	return m, len(payload), nil
}

// skipProperties consumes the same bytes as properties.
func (r *reader) skipProperties() {
	r.byte() // flags
	r.byte() // payload format
	r.raw()  // content type
	r.raw()  // response topic
	r.raw()  // correlation data
	for n := r.uvarint(); n > 0 && r.err == nil; n-- {
		r.raw()
		r.raw()
	}
}
