package message

import (
	"fmt"
	"strings"
	"sync"
	"weak"
)

// Packed is a message that is kept for a long time, such as a retained message. It takes less than two thirds of the
// memory of a Message, most of which the garbage collector need not scan. It is immutable.
type Packed struct {
	// data is the key, followed by the record of the message without its mountpoint and topic.
	data string
	// large is nil if the record includes the payload.
	large        *largePayload
	keyLen, size uint32
}

// PayloadStore keeps large payloads outside the memory of the process.
type PayloadStore interface {
	// Put stores a copy of payload for as long as the result is reachable. It returns false if it cannot.
	Put(payload []byte) (StoredPayload, bool)
}

// StoredPayload is a payload in a PayloadStore.
type StoredPayload interface {
	Read() ([]byte, error)
}

// MinStoredPayload is the size from which Pack gives a payload to a PayloadStore.
const MinStoredPayload = 4 << 10

// flagsAt is the offset of the flags in the record of a message.
const flagsAt = 1

type largePayload struct {
	stored StoredPayload // nil if unpacked is the only copy
	size   int

	mu sync.Mutex
	// shared is the result of Unpack while anybody holds it, so that many subscribers need only one copy.
	shared   weak.Pointer[Message]
	unpacked *Message
}

// Pack returns a packed copy of m. A large payload goes to store. If store is nil or fails, the result keeps m itself.
func Pack(m *Message, store PayloadStore) Packed {
	p, rest := Packed{keyLen: uint32(len(m.Mountpoint) + 1 + len(m.Topic)), size: uint32(m.Size())}, *m
	rest.Mountpoint, rest.Topic = "", ""
	if len(m.Payload) >= MinStoredPayload {
		p.large, rest.Payload = storePayload(m, store), nil
	}
	var buf [512]byte
	p.data = string(rest.AppendBinary(append(append(append(buf[:0], m.Mountpoint...), 0), m.Topic...)))
	return p
}

func storePayload(m *Message, store PayloadStore) *largePayload {
	if store != nil {
		if stored, ok := store.Put(m.Payload); ok {
			return &largePayload{stored: stored, size: len(m.Payload)}
		}
	}
	return &largePayload{unpacked: m, size: len(m.Payload)}
}

// PackKey returns a value that has only a key, for searching sorted messages.
func PackKey(mountpoint, topic string) Packed {
	key := mountpoint + "\x00" + topic
	return Packed{data: key, keyLen: uint32(len(key))}
}

// Key orders messages by mountpoint and topic.
func (p *Packed) Key() string { return p.data[:p.keyLen] }

// Mountpoint returns Message.Mountpoint.
func (p *Packed) Mountpoint() string { return p.data[:p.findSeparator()] }

// Topic returns Message.Topic.
func (p *Packed) Topic() string { return p.data[p.findSeparator()+1 : p.keyLen] }

func (p *Packed) findSeparator() int { return strings.LastIndexByte(p.Key(), 0) } // a topic has no NUL

// Size returns Message.Size.
func (p *Packed) Size() int { return int(p.size) }

// packedOverhead is the memory of a Packed and its entries in two indexes, beyond Message.Size.
const packedOverhead = 80

// EstimateMemory returns the bytes that p takes in memory.
func (p *Packed) EstimateMemory() int {
	if p.large != nil && p.large.stored != nil {
		return estimateStored(p.Size(), p.large.size)
	}
	return p.Size() + packedOverhead
}

// EstimatePacked returns the EstimateMemory that m will have if it is packed with or without a PayloadStore.
func EstimatePacked(m *Message, hasStore bool) int {
	if hasStore && len(m.Payload) >= MinStoredPayload {
		return estimateStored(m.Size(), len(m.Payload))
	}
	return m.Size() + packedOverhead
}

func estimateStored(size, payload int) int {
	const reference = 192
	return size - payload + reference + packedOverhead
}

// IsCopyOf reports whether both have the same message. It is false for large payloads, which it would have to read.
func (p *Packed) IsCopyOf(other *Packed) bool { return p.large == nil && *p == *other }

// Expired returns Message.Expired.
func (p *Packed) Expired(now int64) bool {
	return p.data[p.keyLen+flagsAt]&flagExpires != 0 && p.decode().Expired(now)
}

// Header returns the message without its payload, and the size of the payload. It does not read the disk.
func (p *Packed) Header() (m *Message, payloadSize int) {
	m = p.decode()
	if payloadSize, m.Payload = len(m.Payload), nil; p.large != nil {
		payloadSize = p.large.size
	}
	return m, payloadSize
}

// Unpack returns the message. It fails only if a large payload cannot be read.
func (p *Packed) Unpack() (*Message, error) {
	l := p.large
	switch {
	case l == nil:
		return p.decode(), nil
	case l.stored == nil:
		return l.unpacked, nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if m := l.shared.Value(); m != nil {
		return m, nil
	}
	payload, err := l.stored.Read()
	if err != nil {
		return nil, fmt.Errorf("could not read the retained message of topic %q: %w", p.Topic(), err)
	}
	m := p.decode()
	m.Payload, l.shared = payload, weak.Make(m)
	return m, nil
}

// AppendBinary appends the result of Message.AppendBinary. It allocates nothing for a small message.
func (p *Packed) AppendBinary(b []byte) ([]byte, error) {
	if p.large != nil {
		m, err := p.Unpack()
		if err != nil {
			return b, err
		}
		return m.AppendBinary(b), nil
	}
	start := len(b)
	b = append(b, p.data[p.keyLen:]...)
	r := reader{b: b[start+flagsAt+1:]}
	if r.id(); b[start+flagsAt]&flagExpires != 0 {
		r.uvarint()
	}
	const emptyNames = 2 // the lengths of the mountpoint and the topic
	rest := p.data[len(p.data)-len(r.b)+emptyNames:]
	return append(appendString(appendString(b[:len(b)-len(r.b)], p.Mountpoint()), p.Topic()), rest...), nil
}

// decode returns the message without a large payload.
func (p *Packed) decode() *Message {
	m, _ := Decode([]byte(p.data[p.keyLen:])) // cannot fail, because Pack has written the record
	m.Mountpoint, m.Topic = p.Mountpoint(), p.Topic()
	return m
}
