// Package young keeps the newest part of each queue of a message store in memory. Most messages are delivered within milliseconds, so
// they never need keys in Pebble.
//
// The state changes only by Apply, and the store keeps each Write in its journal. So a start restores the state with the code that
// maintains it. The package keeps these invariants:
//
//   - Everything in the state depends only on the writes from Oldest on.
//   - A replay may begin with any write up to that one. An operation on something older has no effect, and a later write forgets or
//     removes each item whose body is older.
//
// Entries and records are opaque here, and share the memory of their writes.
package young

import (
	"iter"
	"maps"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// State has the young parts of all queues of a store. It has no lock: the caller keeps readers out during Apply and Prune.
type State struct {
	queues map[uint64]*Queue
	bodies map[message.ID]*body
	// size counts the items and records.
	size int

	// OnRemove, if it is set, is called for each item or record that a write deletes, even if the state lacks it. For an item, the
	// Kind is 0 and the Number is its sequence.
	OnRemove func(queue uint64, k RecordKey)

	// These belong to the write that is being applied.
	refs      []*Queue
	newBodies [][]byte
	// released are the bodies that have had no item for a moment. A message that moves between two queues keeps its body.
	released []*body
}

// body is a message that items share.
type body struct {
	id message.ID
	// encoded is nil in a replay that began after the write with the body.
	encoded []byte
	// number is that of the write with the body.
	number uint64
	items  int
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
