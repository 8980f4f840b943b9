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
	"iter"
	"maps"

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
