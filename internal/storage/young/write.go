package young

import (
	"encoding/binary"
	"iter"

	"github.com/mqadmin/mqadmin/internal/base/fields"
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
