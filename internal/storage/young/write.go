package young

import (
	"bytes"
	"encoding/binary"
	"iter"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Write is one atomic change of a store, in the form in which its journal and its replica get it:
//
//	size of the rest (4 bytes) | Number | Position | Start | size of the operations | size of Keys | operations | Keys | bodies
//
// Each body is an encoded message after its size (4 bytes). The other numbers are uvarints. A replica stores a Write without decoding
// the operations.
type Write struct {
	// Number is the offset of the write in the stream of all writes of its store. It identifies the write, and the difference of two numbers
	// is an age in bytes.
	Number uint64
	// Position is that of the commit to which the write belongs.
	Position uint64
	// Start, unless it is 0, announces that nothing young depends on a write with a lower number any more. A later replay begins there.
	Start uint64
	// Keys is an encoded batch for Pebble with the changes that are not young, such as sessions and promoted messages. It is usually empty.
	Keys []byte
	// Encoded is the whole write.
	Encoded []byte

	operations, bodies []byte
}

const sizeBytes = 4

// End returns the number of the next write.
func (w *Write) End() uint64 { return w.Number + uint64(len(w.Encoded)) }

// CutWrite decodes the first of consecutive writes, and returns the others. The result shares the memory of b.
func CutWrite(b []byte) (w Write, rest []byte, err error) {
	content, rest, ok := cutSized(b)
	r := fields.Reader{Rest: content}
	w = Write{Number: r.Number(), Position: r.Number(), Start: r.Number(), Encoded: b[:len(b)-len(rest)]}
	operations, keys := r.Count(), r.Count()
	if !ok || r.Err != nil || operations+keys > len(r.Rest) {
		return Write{}, nil, fields.ErrMalformed
	}
	w.operations, w.Keys, w.bodies = r.Rest[:operations], r.Rest[operations:operations+keys], r.Rest[operations+keys:]
	return w, rest, nil
}

func cutSized(b []byte) (content, rest []byte, ok bool) {
	if len(b) < sizeBytes || uint64(binary.BigEndian.Uint32(b)) > uint64(len(b)-sizeBytes) {
		return nil, nil, false
	}
	end := sizeBytes + int(binary.BigEndian.Uint32(b))
	return b[sizeBytes:end:end], b[end:], true
}

// Bodies yields the encoded messages that the write introduces, each with its offset in Encoded.
func (w *Write) Bodies() iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		for rest := w.bodies; ; {
			offset := len(w.Encoded) - len(rest) + sizeBytes
			body, after, ok := cutSized(rest)
			if !ok || !yield(offset, body) {
				return
			}
			rest = after
		}
	}
}

// An operation is its kind, followed by these fields. A queue is the index of an earlier opQueue in the same write. Numbers are
// uvarints, and the other fields follow their size.
const (
	opQueue    = iota + 1 // number, mountpoint, client id
	opEmbed               // queue, sequence, age of the position, entry, encoded message
	opAddBody             // queue, sequence, age of the position, entry, index of a body of this write
	opShare               // queue, sequence, age of the position, entry, ID of a young body
	opSetEntry            // queue, sequence, entry
	opDequeue             // queue, sequence
	opPut                 // queue, key, Kind, value
	opRemove              // queue, key, Kind
	opForget              // queue, sequence below which all items go, number below which all records go
	opDrop                // queue, 0
)

// Builder encodes the next Write. It reads the state but does not change it, so a write can be discarded at any point. It must be used by
// the goroutine that calls State.Apply.
type Builder struct {
	state      *State
	operations []byte
	// queues is the number of queues that the write has introduced, which is also the last Ref.
	queues int
	// bodies are the messages that the write introduces.
	bodies []*message.Message
	// shared has the last message with each ID that the write has used.
	shared map[message.ID]sharedMessage
	// scratch and parts are memory for encoding.
	scratch []byte
	parts   [][]byte
}

// sharedMessage says where a write finds the body of a message that it has already used.
type sharedMessage struct {
	message *message.Message
	// index is the place in Builder.bodies, or isInState.
	index int
}

const isInState = -1

// NewBuilder returns a builder for writes that will be applied to a state.
func NewBuilder(s *State) *Builder { return &Builder{state: s, shared: map[message.ID]sharedMessage{}} }

// Ref names a queue within one write. The zero value names none.
type Ref int

// AddQueue introduces a queue.
func (b *Builder) AddQueue(number uint64, name message.SessionID) Ref {
	b.operations = fields.AppendStrings(binary.AppendUvarint(append(b.operations, opQueue), number), name.Mountpoint, name.ClientID)
	b.queues++
	return Ref(b.queues)
}

func (b *Builder) begin(kind byte, q Ref, key uint64) {
	b.operations = binary.AppendUvarint(binary.AppendUvarint(append(b.operations, kind), uint64(q-1)), key)
}

func (b *Builder) addNumber(n uint64) { b.operations = binary.AppendUvarint(b.operations, n) }

func (b *Builder) addBytes(v []byte) {
	b.operations = append(binary.AppendUvarint(b.operations, uint64(len(v))), v...)
}

// Place says where an item goes.
type Place struct {
	Queue Ref
	Seq   uint64
	// Age is the position of the write minus that of the item. It is 0 except for an item that keeps the position of an earlier commit.
	Age uint64
}

func (b *Builder) beginItem(kind byte, at Place, entry []byte) {
	b.begin(kind, at.Queue, at.Seq)
	b.addNumber(at.Age)
	b.addBytes(entry)
}

// Embed adds an item that has its own copy of an encoded message. It replaces an item at that place.
func (b *Builder) Embed(at Place, entry, encoded []byte) {
	b.beginItem(opEmbed, at, entry)
	b.addBytes(encoded)
}

// Share is Embed for a message that all items with its ID share. It reports whether the write has to introduce the message.
func (b *Builder) Share(at Place, entry []byte, m *message.Message) (isNew bool) {
	known, ok := b.shared[m.ID]
	if known.message != m {
		// Another copy with the ID may differ, for example in its expiry. Apply decides which one is kept.
		if !ok && b.isStored(m) {
			known = sharedMessage{m, isInState}
		} else if !ok || !b.isEqual(m, known.message) {
			known, isNew = sharedMessage{m, len(b.bodies)}, true
			b.bodies = append(b.bodies, m)
		}
		b.shared[m.ID] = sharedMessage{m, known.index}
	}
	if known.index == isInState {
		b.beginItem(opShare, at, entry)
		b.operations = m.ID.AppendBinary(b.operations)
	} else {
		b.beginItem(opAddBody, at, entry)
		b.addNumber(uint64(known.index))
	}
	return isNew
}

func (b *Builder) isStored(m *message.Message) bool {
	stored := b.state.FindBody(m.ID)
	if stored == nil {
		return false
	}
	b.scratch = m.AppendBinary(b.scratch[:0])
	return bytes.Equal(b.scratch, stored)
}

func (b *Builder) isEqual(m, other *message.Message) bool {
	b.scratch = m.AppendBinary(b.scratch[:0])
	size := len(b.scratch)
	b.scratch = other.AppendBinary(b.scratch)
	return bytes.Equal(b.scratch[:size], b.scratch[size:])
}

// SetEntry replaces the entry of an item, if there is one.
func (b *Builder) SetEntry(q Ref, seq uint64, entry []byte) {
	b.begin(opSetEntry, q, seq)
	b.addBytes(entry)
}

// Dequeue removes an item, if there is one.
func (b *Builder) Dequeue(q Ref, seq uint64) { b.begin(opDequeue, q, seq) }

// Put writes a record of a queue.
func (b *Builder) Put(q Ref, k RecordKey, value []byte) {
	b.begin(opPut, q, k.Number)
	b.addNumber(uint64(k.Kind))
	b.addBytes(value)
}

// Remove removes a record, if there is one.
func (b *Builder) Remove(q Ref, k RecordKey) {
	b.begin(opRemove, q, k.Number)
	b.addNumber(uint64(k.Kind))
}

// Forget removes what the keys of the write have promoted: the items below a sequence, and the records of writes below a number.
func (b *Builder) Forget(q Ref, belowSeq, belowNumber uint64) {
	b.begin(opForget, q, belowSeq)
	b.addNumber(belowNumber)
}

// Drop removes everything of a queue.
func (b *Builder) Drop(q Ref) { b.begin(opDrop, q, 0) }

// IsEmpty reports whether the write has no operation.
func (b *Builder) IsEmpty() bool { return len(b.operations) == 0 }

// Finish encodes the write, and begins the next one. It takes the numbers and the keys from w, and returns the complete Write.
// framed has that write between prefix and suffix, in the same memory.
func (b *Builder) Finish(w Write, prefix, suffix []byte) (_ Write, framed []byte) {
	defer b.Reset()
	small := fields.AppendNumbers(append(b.scratch[:0], 0, 0, 0, 0), w.Number, w.Position, w.Start, uint64(len(b.operations)), uint64(len(w.Keys)))
	b.parts = append(b.parts, prefix, small, b.operations, w.Keys)
	for _, m := range b.bodies {
		begin := len(small)
		small = m.AppendBeforePayload(append(small, 0, 0, 0, 0))
		middle := len(small)
		small = m.AppendAfterPayload(small)
		binary.BigEndian.PutUint32(small[begin:], uint32(len(small)-begin-sizeBytes+len(m.Payload)))
		b.parts = append(b.parts, small[begin:middle], m.Payload, small[middle:])
	}
	b.scratch, b.parts = small, append(b.parts, suffix)
	framed = bytes.Join(b.parts, nil) // unlike make, it does not clear the memory first
	encoded := framed[len(prefix) : len(framed)-len(suffix)]
	binary.BigEndian.PutUint32(encoded, uint32(len(encoded)-sizeBytes))
	w, _, _ = CutWrite(encoded) // it is well-formed
	return w, framed
}

// maxKeptBytes is the size up to which the memory of a builder is used again.
const maxKeptBytes = 2 << 20

// Reset discards the write.
func (b *Builder) Reset() {
	clear(b.bodies)
	clear(b.shared)
	clear(b.parts)
	b.operations, b.bodies, b.parts, b.queues = b.operations[:0], b.bodies[:0], b.parts[:0], 0
	if cap(b.operations) > maxKeptBytes || cap(b.scratch) > maxKeptBytes {
		b.operations, b.scratch = nil, nil
	}
}
