package message

import (
	"sync"
	"weak"
)

// LargeSize is the size from which a message is looked up by its ID instead of being read or sent again. A smaller one
// costs about as much as the entry that refers to it.
const LargeSize = 512

// IsLarge reports whether the payload is worth looking up by the ID of the message.
func (m *Message) IsLarge() bool { return len(m.Payload) >= LargeSize && !m.ID.IsZero() }

// Reference stands for a large message that was not read.
type Reference struct {
	ID ID
	// Size is that of the encoded message.
	Size int
}

// IsZero reports whether there is no such message.
func (r Reference) IsZero() bool { return r.ID.IsZero() }

// Table finds messages by their IDs for as long as something else keeps them in memory, so that all readers of a message
// use one copy. The zero value is ready to use, and its methods may be called from any goroutine.
type Table struct {
	mu      sync.Mutex
	byID    map[ID]weak.Pointer[Message]
	pruneAt int // the length at which the entries of collected messages are deleted
}

// minPruned is the number of entries below which a Table is not pruned.
const minPruned = 1024

// Find returns the message with an ID, or nil.
func (t *Table) Find(id ID) *Message {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.byID[id].Value()
}

// Add returns the table's message with the ID of m. If there is none, it adds m, which must not come from a Memory.
func (t *Table) Add(m *Message) *Message {
	t.mu.Lock()
	defer t.mu.Unlock()
	if known := t.byID[m.ID].Value(); known != nil {
		return known
	}
	if len(t.byID) >= t.pruneAt {
		t.prune()
	}
	t.byID[m.ID] = weak.Make(m)
	return m
}

// Remove makes the table forget a message.
func (t *Table) Remove(id ID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.byID, id)
}

// prune makes a new map, because a map never shrinks.
func (t *Table) prune() {
	kept := map[ID]weak.Pointer[Message]{}
	for id, p := range t.byID {
		if p.Value() != nil {
			kept[id] = p
		}
	}
	t.byID, t.pruneAt = kept, max(2*len(kept), minPruned)
}
