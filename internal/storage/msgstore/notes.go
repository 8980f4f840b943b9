package msgstore

import (
	"math"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
	"github.com/mqadmin/mqadmin/internal/storage/young"
)

// A note is a small record in the caller's format that belongs to a queue, and is deleted with it.

// PutNote writes a note of a queue. A nil value deletes it.
func (b *Batch) PutNote(sid message.SessionID, key uint64, value []byte) {
	b.add(op{kind: opPutNote, sid: sid, seq: key, data: value}, len(value), false)
}

func (in *instance) putNote(o *op) error {
	h, err := in.header(o.sid, o.data != nil)
	if err != nil || h == nil {
		return err
	}
	if h.note.key != o.seq {
		in.writeNote(h)
	}
	h.note = pendingNote{true, o.seq, o.data}
	in.use(h)
	return nil
}

// pendingNote is written at the end of a write, because each of its batches usually replaces the same note.
type pendingNote struct {
	exists bool
	key    uint64
	data   []byte
}

func (in *instance) writeNote(h *cachedHeader) {
	n := h.note
	if h.note = (pendingNote{}); !n.exists {
		return
	}
	if k := (young.RecordKey{Kind: keyNote, Number: n.key}); n.data == nil {
		in.deleteQueueRecord(h, k, true)
	} else {
		in.putQueueRecord(h, k, n.data)
	}
}

// Notes calls fn with each note of a queue, in the order of the keys. It fails if fn reads past the end of a note.
func (s *Store) Notes(sid message.SessionID, fn func(key uint64, value *fields.Reader)) error {
	return s.PageOfNotes(sid, 0, math.MaxInt, fn)
}

// PageOfNotes is Notes for a limited number of them, from a key on.
func (s *Store) PageOfNotes(sid message.SessionID, from uint64, limit int, fn func(key uint64, value *fields.Reader)) error {
	return s.read("reading the notes of a queue", func(db pebbledb.Reader) error { return readNotes(db, sid, from, limit, fn) })
}

// Note is Notes for one key. It does not call fn if there is no such note.
func (s *Store) Note(sid message.SessionID, key uint64, fn func(value *fields.Reader)) error {
	return s.read("reading a note of a queue", func(db pebbledb.Reader) error {
		h, ok, err := readHeader(db, sid)
		if err != nil || !ok {
			return err
		}
		v, err := value(db, appendRecordKey(nil, h.queue, young.RecordKey{Kind: keyNote, Number: key}))
		if v == nil {
			return err
		}
		r := fields.Reader{Rest: v}
		if fn(&r); r.Err != nil {
			return ErrCorrupt
		}
		return nil
	})
}

func readNotes(db pebbledb.Reader, sid message.SessionID, from uint64, limit int, fn func(key uint64, value *fields.Reader)) error {
	h, ok, err := readHeader(db, sid)
	if err != nil || !ok {
		return err
	}
	lower := appendRecordKey(nil, h.queue, young.RecordKey{Kind: keyNote, Number: from})
	return each(db, lower, after(appendQueueRange(nil, keyNote, h.queue)), func(key, v []byte) (bool, error) {
		r := fields.Reader{Rest: v}
		if fn(keySeq(key), &r); r.Err != nil {
			return false, ErrCorrupt
		}
		limit--
		return limit > 0, nil
	})
}
