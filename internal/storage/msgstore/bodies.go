package msgstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/cockroachdb/pebble/v2"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

// A body is the record of a message that queues share. This file writes it with its first reference, and deletes it after the last.

// Bounds of the committer's knowledge of bodies, in entries. A miss costs a read.
const (
	maxBodies  = 65536
	maxOrigins = 1024
)

// bodies is the committer's cache of reference counts. A body is a message that several queue records can share, and is deleted with its
// last reference.
//
// Most messages are new, and searching Pebble for each would be slow. So the cache keeps an invariant: every stored body whose sequence
// is above the floor of its origin is in counts. A message above the floor that counts lacks is therefore known to be new. When trim
// evicts a body, it raises the floor.
type bodies struct {
	counts map[message.ID]body
	floors map[origin]uint64
	// released has the bodies whose count has been 0 in the write that is being built.
	released []message.ID
}

// body describes a stored body. The zero value stands for one that is absent.
type body struct{ refs, size int }

// origin is the process that has accepted a message.
type origin struct {
	node        message.NodeID
	incarnation uint32
}

func originOf(id message.ID) origin { return origin{id.Origin, id.Incarnation} }

func newBodies() bodies { return bodies{counts: map[message.ID]body{}, floors: map[origin]uint64{}} }

// trim keeps the cache within its bounds. It runs between writes.
func (c *bodies) trim(limit int) {
	if len(c.floors) > maxOrigins {
		clear(c.floors)
	}
	if len(c.counts) <= limit {
		return
	}
	for id := range c.counts {
		if floor, ok := c.floors[originOf(id)]; ok {
			c.floors[originOf(id)] = max(floor, id.Sequence)
		}
		if delete(c.counts, id); len(c.counts) <= limit {
			return
		}
	}
}

// place stores the message for one more queue: in its record when that is small, else shared. The
// body of the record is valid until the next call.
func (in *instance) place(o *op, queue uint64) (_ record, err error) {
	m := o.msg
	known := in.bodies.counts[m.ID]
	// A message that moves between two queues cannot differ from its body if it is the copy that was read from there.
	isStored := known.refs > 0 || known.size > 0 && in.s.loaded.Find(m.ID) == m
	if !isStored {
		split := in.encodeBody(m)
		if split == nil && len(in.body) < in.findEmbedLimit(o.entry) || m.ID.IsZero() {
			return record{body: in.body, size: len(in.body)}, nil
		}
		if known, err = in.storeBody(m.ID, split); err != nil {
			return record{}, err
		}
	}
	return in.addReference(m.ID, known, queue, o.seq), nil
}

// storeBody writes in.body and the payload that was split from it, unless a queue refers to a body with that ID.
func (in *instance) storeBody(id message.ID, split []byte) (body, error) {
	known, err := in.findBody(id)
	if err != nil || known.refs > 0 {
		return known, err
	}
	return body{size: len(in.body) + len(split)}, in.writeBody(id, split, known)
}

// addReference returns the record for one more queue of a stored body.
func (in *instance) addReference(id message.ID, known body, queue, seq uint64) record {
	known.refs++
	in.bodies.counts[id] = known
	in.key = appendRefKey(in.key[:0], id, queue, seq)
	in.path.Insert(in.key, nil)
	return record{shared: true, id: id, size: known.size}
}

// findEmbedLimit returns the encoded size from which a message gets its own record. A job is in one queue at a time, so it gains
// nothing from that until it is large enough to be read by its ID.
func (in *instance) findEmbedLimit(e *Entry) int {
	if e.Job.Since != 0 && in.s.c.EmbedBelow > 0 {
		return max(in.s.c.EmbedBelow, message.LargeSize)
	}
	return in.s.c.EmbedBelow
}

// writeBody stores in.body, and the payload that encodeBody has split from it.
func (in *instance) writeBody(id message.ID, split []byte, old body) error {
	in.key = appendMessageKey(in.key[:0], id)
	size, offset := len(in.body)+len(split), 0
	err := in.writeBodyRecord(id, in.body, old, size)
	for ; err == nil && offset < len(split); offset += partBytes {
		in.key = appendPartKey(in.key[:0], id, offset/partBytes)
		err = in.writeBodyRecord(id, split[offset:min(offset+partBytes, len(split))], old, size)
	}
	if old.size != size { // deleteBody will find only the parts that the new size allows
		in.deleteParts(id, offset, old.size)
	}
	return err
}

// writeBodyRecord stores a body or a part under in.key. size is that of the message. It writes nothing for a message that only moves
// between two queues, unless the move has changed the record.
func (in *instance) writeBodyRecord(id message.ID, v []byte, old body, size int) error {
	write := in.path.Insert
	if old.size > 0 {
		if isEqual, err := in.hasValue(in.key, v); isEqual || err != nil {
			return err
		}
		write = in.path.Set
	}
	if size >= message.LargeSize { // a reader may still hold a deleted message with this ID and another expiry
		in.s.loaded.Remove(id)
	}
	write(in.key, v)
	return nil
}

func (in *instance) hasValue(key, want []byte) (bool, error) {
	v, closer, err := in.path.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	isEqual := bytes.Equal(v, want)
	return isEqual, closer.Close()
}

// letGo deletes the reference of a removed record to its message.
func (in *instance) letGo(r *record, queue, seq uint64) error {
	if !r.shared {
		in.deleted.Add(int64(r.size))
		return nil
	}
	known, isCached := in.bodies.counts[r.id]
	if !isCached { // the record has the size, so the body is not read
		refs, err := in.countReferences(r.id)
		if err != nil {
			return err
		}
		known = body{refs: refs, size: r.size}
	}
	in.key = appendRefKey(in.key[:0], r.id, queue, seq)
	in.path.Delete(in.key)
	if known.refs = max(known.refs-1, 0); known.refs == 0 {
		in.bodies.released = append(in.bodies.released, r.id)
	}
	in.bodies.counts[r.id] = known
	return nil
}

// deleteReleased deletes the bodies that have no reference at the end of a write.
func (in *instance) deleteReleased() {
	for _, id := range in.bodies.released {
		if known, ok := in.bodies.counts[id]; ok && known.refs == 0 {
			delete(in.bodies.counts, id)
			in.deleted.Add(int64(known.size))
			in.deleteBody(id, known.size)
		}
	}
	in.bodies.released = in.bodies.released[:0]
}

// deleteBody tells Pebble the size of the message once: with its body, or with its parts if it may have some.
func (in *instance) deleteBody(id message.ID, size int) {
	in.key = appendMessageKey(in.key[:0], id)
	if size <= partBytes {
		in.path.DeleteSized(in.key, size)
		return
	}
	in.path.Delete(in.key)
	in.deleteParts(id, 0, size)
}

// findBody returns the size and the reference count of a shared message.
func (in *instance) findBody(id message.ID) (known body, err error) {
	if known, ok := in.bodies.counts[id]; ok {
		return known, nil
	}
	if floor, err := in.findFloor(id); err != nil || id.Sequence > floor {
		return body{}, err
	}
	in.key = appendMessageKey(in.key[:0], id)
	v, closer, err := in.path.Get(in.key)
	if errors.Is(err, pebble.ErrNotFound) {
		return body{}, nil
	}
	if err != nil {
		return body{}, err
	}
	_, splitBytes, err := parseBody(v)
	known.size = len(v) + splitBytes
	if err = firstError(err, closer.Close()); err != nil {
		return body{}, err
	}
	known.refs, err = in.countReferences(id)
	return known, err
}

func (in *instance) countReferences(id message.ID) (int, error) {
	in.key = id.AppendBinary(append(in.key[:0], keyRef))
	return in.path.Count(in.key, after(in.key))
}

// findFloor returns the floor for the origin of a message. It begins as the highest stored sequence.
func (in *instance) findFloor(id message.ID) (floor uint64, err error) {
	if floor, ok := in.bodies.floors[originOf(id)]; ok {
		return floor, nil
	}
	key := appendMessageKey(nil, id)
	prefix := key[:len(key)-8]
	err = in.path.Scan(prefix, after(prefix), true, func(key, _ []byte) (bool, error) {
		floor = keySeq(key[:messageKeyBytes])
		return false, nil
	})
	if err == nil {
		in.bodies.floors[originOf(id)] = floor
	}
	return floor, err
}

// A large payload is stored in several records, its parts. Pebble handles each value as a whole: a flush has several
// copies of one, and a compaction also has one from each of its input tables. None of that memory can be limited in another way.

// partBytes is the size of each part but the last. A payload that fits into one part stays in its body.
const partBytes = 256 << 10

// formatSplit is the first byte of a body whose payload is in parts. The size of the payload and the message without it follow.
// No encoded message begins with this byte.
const formatSplit = 0x80

// encodeBody puts the body of a message into in.body. It returns the payload if that belongs into parts instead.
func (in *instance) encodeBody(m *message.Message) (split []byte) {
	if len(m.Payload) <= partBytes || m.ID.IsZero() {
		in.body = m.AppendBinary(in.body[:0])
		return nil
	}
	rest := *m
	rest.Payload = nil
	in.body = rest.AppendBinary(binary.AppendUvarint(append(in.body[:0], formatSplit), uint64(len(m.Payload))))
	return m.Payload
}

// splitBody is encodeBody for an encoded message.
func (in *instance) splitBody(encoded []byte) (split []byte, err error) {
	if len(encoded) <= partBytes {
		in.body = append(in.body[:0], encoded...)
		return nil, nil
	}
	m, err := decodeMessage(encoded)
	if err != nil {
		return nil, err
	}
	return in.encodeBody(m), nil
}

// deleteParts deletes the parts of a message of the given size, from the one that begins at offset. Only the body says whether the
// message has parts. It is not read, because it may be large, and deleting a record that does not exist does no harm.
func (in *instance) deleteParts(id message.ID, offset, size int) {
	for ; size > partBytes && offset < size; offset += partBytes {
		in.key = appendPartKey(in.key[:0], id, offset/partBytes)
		in.path.DeleteSized(in.key, min(size-offset, partBytes))
	}
}

// parseBody returns the encoded message in a body, and the size of the payload in its parts, which is 0 if it has none.
func parseBody(v []byte) (encoded []byte, splitBytes int, err error) {
	if len(v) == 0 || v[0] != formatSplit {
		return v, 0, nil
	}
	size, n := binary.Uvarint(v[1:])
	if n <= 0 || size > math.MaxInt32 {
		return nil, 0, fmt.Errorf("%w: invalid size of a payload", ErrCorrupt)
	}
	return v[1+n:], int(size), nil
}

// decodeBody returns the message of a body with its whole payload, or nil if a part is missing.
func decodeBody(db pebbledb.Reader, v []byte) (*message.Message, error) {
	encoded, splitBytes, err := parseBody(v)
	if err != nil {
		return nil, err
	}
	m, err := decodeMessage(encoded)
	if err != nil || splitBytes == 0 {
		return m, err
	}
	if m.Payload, err = readParts(db, m.ID, splitBytes); m.Payload == nil {
		return nil, err
	}
	return m, nil
}

// readParts returns the first bytes of a payload. It returns nil if a part is missing, as when the message has just been deleted.
func readParts(db pebbledb.Reader, id message.ID, size int) ([]byte, error) {
	payload := make([]byte, size)
	for offset := 0; offset < size; offset += partBytes {
		v, closer, err := db.Get(appendPartKey(nil, id, offset/partBytes))
		if errors.Is(err, pebble.ErrNotFound) {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		n := copy(payload[offset:], v)
		if err := closer.Close(); err != nil {
			return nil, err
		}
		if n != min(size-offset, partBytes) {
			return nil, fmt.Errorf("%w: a part of message %s has a wrong size", ErrCorrupt, id)
		}
	}
	return payload, nil
}

// hasWholeBody reports whether a database has the body of a message and all its parts.
func hasWholeBody(db pebbledb.Reader, id message.ID) (bool, error) {
	v, err := value(db, appendMessageKey(nil, id))
	if v == nil {
		return false, err
	}
	_, splitBytes, err := parseBody(v)
	if err != nil {
		return false, err
	}
	payload, err := readParts(db, id, splitBytes)
	return payload != nil, err
}
