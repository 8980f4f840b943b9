// Package young keeps the newest part of each queue of a message store in memory. Most messages are delivered within milliseconds, so
// they never need keys in Pebble. A message that stays for longer is promoted: the store gives it keys, and this package forgets it.
//
// A Builder encodes the changes of the queues as a Write. The store appends the Write to its journal, and passes it to State.Apply.
// Nothing else changes the content of a State, so a start restores it by applying the writes in the journal again.
//
// The package keeps these invariants:
//
//   - Everything in the state depends only on the writes from State.Oldest on, so the journal may release the earlier ones.
//   - A replay may begin with any write up to that one, and ends with the same items and records.
//
// For example, let write 100 add message A, write 200 add B, and write 300 remove A. Oldest is now 200. A replay from there adds B, and
// ignores the removal of A, which it does not have. If a replay meets an item whose body is in a write before its start, that item has no
// message for a while, and a later write forgets or removes it.
//
// This package does not interpret entries and records. They are slices of the memory of their writes.
package young

import (
	"fmt"
	"iter"
	"maps"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// State has the young parts of all queues of a store. It has no lock: the caller keeps readers out during Apply and Prune.
type State struct {
	// queues has the queues by their numbers in the store. A queue with nothing young stays until Prune.
	queues map[uint64]*Queue
	// bodies has the messages that items share. Between two writes, each of them has at least one item.
	bodies map[message.ID]*body
	// size is the number of items and records in all queues.
	size int

	// OnRemove, if it is set, is called for each item or record that a write deletes, even if the state lacks it. For an item, the
	// Kind is 0 and the Number is its sequence.
	OnRemove func(queue uint64, k RecordKey)

	// The remaining fields belong to the write that is being applied, and are empty otherwise. refs has the queues that the write has
	// introduced, and newBodies its encoded messages. Its operations name both by their index.
	refs      []*Queue
	newBodies [][]byte
	// released has the bodies that have lost their last item during the write. They are deleted only at its end, because a message that moves
	// between two queues is removed from one before it is added to the other.
	released []*body
}

// body is a message that is stored once for all items with its ID, as when it goes to several queues.
type body struct {
	id message.ID
	// encoded is nil in a replay that began after the write with the body.
	encoded []byte
	// number is that of the write with the body.
	number uint64
	// items is the number of items that point to the body.
	items int
}

// NewState returns an empty state.
func NewState() *State { return &State{queues: map[uint64]*Queue{}, bodies: map[message.ID]*body{}} }

// Find returns the young part of a queue, or nil.
func (s *State) Find(number uint64) *Queue { return s.queues[number] }

// Queues yields all queues, in no particular order.
func (s *State) Queues() iter.Seq[*Queue] { return maps.Values(s.queues) }

// FindBody returns the encoded message with an ID if a young item shares it, or nil.
func (s *State) FindBody(id message.ID) []byte {
	if b := s.bodies[id]; b != nil {
		return b.encoded
	}
	return nil
}

// Len returns the number of queues, items and records. Each takes memory besides its bytes in a write.
func (s *State) Len() int { return len(s.queues) + s.size }

// Oldest returns the number of the oldest write on which the state depends, or limit if that is lower.
func (s *State) Oldest(limit uint64) uint64 {
	for _, q := range s.queues {
		limit = q.Oldest(limit)
	}
	return limit
}

// Prune forgets the queues that have nothing young.
func (s *State) Prune() {
	maps.DeleteFunc(s.queues, func(_ uint64, q *Queue) bool { return q.next == 0 && q.records.Len() == 0 })
	if len(s.queues) == 0 { // a map never shrinks
		s.queues, s.bodies = map[uint64]*Queue{}, map[message.ID]*body{}
	}
}

// FindMissingBody returns the ID of a message that an item shares, but that no applied write has introduced. After a complete replay
// there is none.
func (s *State) FindMissingBody() (message.ID, bool) {
	for _, q := range s.queues {
		for it := range q.Items() {
			if it.IsShared() && it.Message() == nil {
				return it.ID(), true
			}
		}
	}
	return message.ID{}, false
}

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
