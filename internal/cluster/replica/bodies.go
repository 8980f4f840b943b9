package replica

import (
	"encoding/binary"
	"errors"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/cluster/bodycache"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// An entry of a request of kindShortEntries leaves out the bodies that the holder probably has in its cache or its own store. The holder puts
// them back before it stores the entry, so a replica never refers to anything outside itself. Such an entry consists of:
//
//	the size of the table | the table | the changes without the omitted bodies
//
// For each large body, the table has the distance from the previous one and the size. A size of 0 stands for an omitted body, and its ID
// and checksum follow. These numbers are uvarints.

// errNoBody means that the holder lacks a body which a request has left out. The request has had no effect.
var errNoBody = errors.New("the holder lacks a message that the request refers to")

// shortener is the primary's side.
type shortener struct {
	cache  *bodycache.Cache
	holder message.NodeID
	// sent are the bodies that the last request has carried.
	sent []message.ID
	// isRepeating: the last request has failed with errNoBody, so the next one leaves out nothing.
	isRepeating bool
}

// shortEntry is an entry in the form in which it is sent.
type shortEntry struct {
	table []byte
	parts [][]byte
}

func (e *shortEntry) size() int {
	size := numberBytes + len(e.table)
	for _, p := range e.parts {
		size += len(p)
	}
	return size
}

// shorten reuses the memory of e.
func (s *shortener) shorten(e *shortEntry, c msgstore.Changes) {
	e.table, e.parts = e.table[:0], e.parts[:0]
	begin, previous := 0, 0 // of the next part, and the end of the last body in the table
	c.EachBody(func(offset int, encoded []byte) {
		id, err := message.ReadID(encoded)
		if err != nil || len(encoded) < message.LargeSize {
			return
		}
		e.table = binary.AppendUvarint(e.table, uint64(offset-previous))
		previous = offset + len(encoded)
		sum := bodycache.Checksum(encoded)
		if shared, isShared := s.cache.FindShared(id, s.holder); isShared && !s.isRepeating && sum == shared {
			e.table = binary.AppendUvarint(id.AppendBinary(append(e.table, 0)), uint64(sum))
			e.parts, begin = append(e.parts, c[begin:offset]), previous
			return
		}
		e.table = binary.AppendUvarint(e.table, uint64(len(encoded)))
		s.cache.NoteStored(id, len(encoded), sum)
		s.sent = append(s.sent, id)
	})
	e.parts = append(e.parts, c[begin:])
}

// recordAnswer follows each request.
func (s *shortener) recordAnswer(answer error) {
	s.isRepeating = errors.Is(answer, errNoBody)
	if s.isRepeating {
		s.cache.RecordMiss()
	} else if answer == nil {
		s.cache.Confirm(s.sent, s.holder)
	}
	s.sent = s.sent[:0]
}

// restorer is the holder's side.
type restorer struct {
	cache   *bodycache.Cache
	primary message.NodeID
	// appendStored is msgstore.Store.AppendBody for this node's own store.
	appendStored func([]byte, message.ID) []byte
	// restored is the memory of the entries of one request that have lacked bodies.
	restored []byte
}

// restore returns the changes of an entry, which may share its memory. It keeps their bodies in the cache.
func (r *restorer) restore(entry []byte) (msgstore.Changes, error) {
	if len(entry) < numberBytes || binary.BigEndian.Uint64(entry) > uint64(len(entry)-numberBytes) {
		return nil, errInvalidFrame
	}
	tableEnd := numberBytes + binary.BigEndian.Uint64(entry)
	table, sent := fields.Reader{Rest: entry[numberBytes:tableEnd]}, entry[tableEnd:]
	first := len(r.restored)
	var copied, at uint64 // offsets in sent
	for len(table.Rest) > 0 {
		distance, size := table.Number(), table.Number()
		if left := uint64(len(sent)) - at; table.Err != nil || distance > left || size > left-distance {
			return nil, errInvalidFrame
		}
		at += distance
		if size > 0 {
			r.cache.Keep(sent[at:at+size], r.primary)
			at += size
			continue
		}
		id, rest, err := message.DecodeID(table.Rest)
		table.Rest = rest
		sum := uint32(table.Number())
		if err != nil || table.Err != nil {
			return nil, errInvalidFrame
		}
		r.restored = append(r.restored, sent[copied:at]...)
		if !r.appendBody(id, sum) {
			return nil, errNoBody
		}
		copied = at
	}
	if len(r.restored) == first {
		return sent, nil
	}
	r.restored = append(r.restored, sent[copied:]...)
	return r.restored[first:len(r.restored):len(r.restored)], nil
}

// appendBody reports whether it has found a body, and appended it to restored.
func (r *restorer) appendBody(id message.ID, sum uint32) (isFound bool) {
	begin := len(r.restored)
	r.restored, isFound = r.cache.Append(r.restored, id, sum)
	if isFound {
		return true
	}
	r.restored = r.appendStored(r.restored, id)
	return len(r.restored) > begin && bodycache.Checksum(r.restored[begin:]) == sum
}
