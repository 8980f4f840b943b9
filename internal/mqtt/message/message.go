package message

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/maphash"
)

// Message is one accepted PUBLISH. It is immutable once it has left the
// session that accepted it: fan-out to queues, links and disk shares the
// pointer. The disk has one message for each ID, so a changed copy with the same
// ID may be lost. Fields that differ between queues belong to msgstore.Entry.
type Message struct {
	ID         ID
	Mountpoint string
	Topic      string
	Payload    []byte
	// QoS of the PUBLISH, 0 to 2; a delivery may lower it.
	QoS byte
	// Retain is the flag of the PUBLISH; a delivery clears it unless the
	// subscription has retain-as-published.
	Retain bool
	// IsImmediate says that the publisher set an expiry interval of 0, so the message does not wait for a client that is offline.
	IsImmediate bool
	// RetainedLonger is the number of seconds by which the retained copy outlasts Expires, or NeverExpires. It is 0
	// unless Expires is the broker's lifetime for queued messages.
	RetainedLonger uint32
	// Publisher is the client id that sent it, for No Local; "" for messages
	// of the broker itself.
	Publisher string
	// Expires is the moment after which the message must not be delivered,
	// in Unix milliseconds of the steady clock; 0 means never.
	Expires int64
	// Properties are nil when the publisher set none.
	Properties *Properties
	// Origin is nil unless the message is delayed, or goes to a history or to a sink with a statement.
	Origin *Origin

	block *block // its memory, if Release may be called; else nil
}

// Properties are the PUBLISH properties of MQTT 5 that travel to subscribers
// unaltered, in order (MQTT 5.0 §3.3.2.3). Message expiry is Message.Expires.
type Properties struct {
	PayloadFormat  byte
	HasFormat      bool
	HasCorrelation bool
	ContentType    string
	// EmptyContentType: the publisher set a content type of no characters.
	EmptyContentType bool
	ResponseTopic    string
	CorrelationData  []byte
	User             []UserProperty
}

// UserProperty is one name–value pair; names may repeat and order counts.
type UserProperty struct{ Name, Value string }

// Expired reports whether the message must no longer be delivered at now
// (Unix milliseconds).
func (m *Message) Expired(now int64) bool { return m.Expires != 0 && now >= m.Expires }

// AnnouncedExpiry returns the moment, in Unix milliseconds or 0 for never, from which a PUBLISH takes its expiry interval.
// retain is the flag of that PUBLISH. With it, the receiver may be a broker that keeps a retained copy.
func (m *Message) AnnouncedExpiry(retain bool) int64 {
	switch {
	case !retain || m.Expires == 0:
		return m.Expires
	case m.RetainedLonger == NeverExpires:
		return 0
	}
	return m.Expires + int64(m.RetainedLonger)*1000
}

// Size returns the approximate number of bytes that the message holds in
// memory, for limits and gauges.
func (m *Message) Size() int {
	n := 160 + len(m.Topic) + len(m.Payload) + len(m.Mountpoint) + len(m.Publisher) + m.Origin.size()
	if p := m.Properties; p != nil {
		n += 96 + len(p.ContentType) + len(p.ResponseTopic) + len(p.CorrelationData)
		for _, u := range p.User {
			n += 32 + len(u.Name) + len(u.Value)
		}
	}
	return n
}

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
