package message

import (
	"bytes"
	"fmt"
)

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
