package young

import (
	"fmt"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Apply performs the operations of a write, and keeps parts of its memory. It returns the number of items in the queues that the write has
// dropped. After an error, the write may be applied in part.
func (s *State) Apply(w *Write) (dropped int, err error) {
	defer s.finishWrite()
	for _, encoded := range w.Bodies() {
		s.newBodies = append(s.newBodies, encoded)
	}
	r := fields.Reader{Rest: w.operations}
	for len(r.Rest) > 0 {
		kind := r.Number()
		if kind == opQueue {
			s.refs = append(s.refs, s.readQueue(&r))
			continue
		}
		ref, key := r.Number(), r.Number()
		switch {
		case ref >= uint64(len(s.refs)):
			r.Fail()
		case kind == opDrop:
			dropped += s.refs[ref].count
			s.drop(s.refs[ref])
		default:
			s.change(w, kind, s.refs[ref], key, &r)
		}
	}
	if r.Err != nil {
		return dropped, fmt.Errorf("write %d: %w", w.Number, r.Err)
	}
	return dropped, nil
}

func (s *State) readQueue(r *fields.Reader) *Queue {
	number, mountpoint, clientID := r.Number(), readBytes(r), readBytes(r)
	q := s.queues[number]
	if q == nil {
		q = &Queue{Number: number, Name: message.SessionID{Mountpoint: string(mountpoint), ClientID: string(clientID)}}
		s.queues[number] = q
	}
	return q
}

func readBytes(r *fields.Reader) []byte {
	n := r.Count()
	v := r.Rest[:n:n]
	r.Rest = r.Rest[n:]
	return v
}

// change reads the remaining fields of an operation, and performs it.
func (s *State) change(w *Write, kind uint64, q *Queue, key uint64, r *fields.Reader) {
	before := q.count + q.records.Len()
	switch kind {
	case opEmbed, opAddBody, opShare:
		s.enqueue(w, kind, q, key, r)
	case opSetEntry:
		entry := readBytes(r)
		if it := q.find(key); it != nil {
			it.Entry = entry
		}
	case opDequeue:
		s.dequeue(q, key)
		s.reportRemoval(q, RecordKey{Number: key})
	case opPut:
		q.records.Set(RecordKey{Kind(r.Number()), key}, record{readBytes(r), w.Number})
	case opRemove:
		k := RecordKey{Kind(r.Number()), key}
		q.records.Delete(k)
		s.reportRemoval(q, k)
	case opForget:
		s.forget(q, key, r.Number())
	default:
		r.Fail()
	}
	s.size += q.count + q.records.Len() - before
}

func (s *State) reportRemoval(q *Queue, k RecordKey) {
	if s.OnRemove != nil {
		s.OnRemove(q.Number, k)
	}
}

func (s *State) enqueue(w *Write, kind uint64, q *Queue, seq uint64, r *fields.Reader) {
	it := Item{Seq: seq, Position: w.Position - r.Number(), Entry: readBytes(r), number: w.Number}
	if seq < q.next {
		s.dequeue(q, seq)
	}
	switch kind {
	case opEmbed:
		it.embedded = readBytes(r)
	case opAddBody:
		it.body = s.readNewBody(w, r)
	default:
		it.body = s.readSharedBody(r)
	}
	if seq == everything { // no sequence could follow it
		r.Fail()
	}
	if r.Err != nil {
		return
	}
	if it.body != nil {
		it.body.items++
		it.number = it.body.number
	}
	q.insert(it, w.Number)
}

// readNewBody keeps the message that other items already share, as Pebble does for the old ones.
func (s *State) readNewBody(w *Write, r *fields.Reader) *body {
	index := r.Number()
	if index >= uint64(len(s.newBodies)) {
		r.Fail()
		return nil
	}
	encoded := s.newBodies[index]
	id, err := message.ReadID(encoded)
	if err != nil {
		r.Fail()
		return nil
	}
	b := s.bodies[id]
	if b == nil {
		b = &body{id: id}
		s.bodies[id] = b
	}
	if b.items == 0 {
		b.encoded, b.number = encoded, w.Number
	}
	return b
}

func (s *State) readSharedBody(r *fields.Reader) *body {
	id, rest, err := message.DecodeID(r.Rest)
	if r.Rest = rest; err != nil {
		r.Fail()
	}
	if b := s.bodies[id]; b != nil {
		return b
	}
	return &body{id: id}
}

func (s *State) dequeue(q *Queue, seq uint64) {
	it := q.find(seq)
	if it == nil {
		return
	}
	if b := it.body; b != nil {
		if b.items--; b.items == 0 && b.encoded != nil {
			s.released = append(s.released, b)
		}
	}
	q.remove(it)
}

func (s *State) forget(q *Queue, belowSeq, belowNumber uint64) {
	for q.count > 0 && q.items[q.first].Seq < belowSeq {
		s.dequeue(q, q.items[q.first].Seq)
	}
	if q.next <= belowSeq {
		q.next = 0
	}
	for _, r := range q.ListRecords(func(_ Kind, number uint64) bool { return number < belowNumber }) {
		q.records.Delete(r.RecordKey)
	}
}

func (s *State) drop(q *Queue) {
	s.size -= q.count + q.records.Len()
	s.forget(q, q.next, everything)
	delete(s.queues, q.Number)
}

func (s *State) finishWrite() {
	for _, b := range s.released {
		if b.items == 0 {
			delete(s.bodies, b.id)
		}
	}
	clear(s.refs)
	clear(s.newBodies)
	clear(s.released)
	s.refs, s.newBodies, s.released = s.refs[:0], s.newBodies[:0], s.released[:0]
}
