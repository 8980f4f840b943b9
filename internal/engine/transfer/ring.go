package transfer

import (
	"math"
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// ring holds the keys of messages from one incarnation of a node, in 12 bytes each. Sequence numbers mostly
// grow, so one comparison with the highest mark usually shows that a message is new.
type ring struct {
	origin       message.NodeID
	incarnation  uint32
	marks        []uint64
	protectUntil []uint32 // for each slot, the time before which it is not overwritten
	nextSlot     int
	highest      uint64
	// slots is an index of marks. It is built when a long ring is searched for the first time.
	slots map[uint64]uint16
	// cleared are slots whose keys were revoked. A failing disk revokes many, which must not displace the others.
	cleared []uint16
}

const (
	// minIndexedKeys is the length from which a ring is searched through its index.
	minIndexedKeys = 1024
	// maxRingKeys is the number of messages that one client can have in flight. In a ring of this
	// length, protected keys are overwritten too.
	maxRingKeys = math.MaxUint16
)

func (r *ring) key(mark uint64) Key {
	return Key{Origin: r.origin, Incarnation: r.incarnation, Mark: mark}
}

// findSlot returns the slot that holds mark, with or without markElsewhere, or -1.
func (r *ring) findSlot(mark uint64) int {
	if mark > r.highest {
		return -1
	}
	if len(r.marks) < minIndexedKeys {
		return slices.IndexFunc(r.marks, func(m uint64) bool { return m&^markElsewhere == mark })
	}
	if r.slots == nil {
		r.slots = make(map[uint64]uint16, len(r.marks))
		for slot, m := range r.marks {
			r.slots[m&^markElsewhere] = uint16(slot)
		}
	}
	if slot, ok := r.slots[mark]; ok {
		return int(slot)
	}
	return -1
}

// mayHaveForgotten reports whether mark may have been overwritten: it is lower than all marks of a full ring.
func (r *ring) mayHaveForgotten(mark uint64, limit int) bool {
	return mark < r.highest && len(r.marks) >= limit && mark < slices.Min(r.marks)
}

// isProtected reports whether any key is still protected.
func (r *ring) isProtected(now int64) bool {
	return slices.ContainsFunc(r.protectUntil, func(until uint32) bool { return int64(until) > now })
}

// chooseSlot returns the slot for a new key: one whose protection has ended, or a new one at the end.
func (r *ring) chooseSlot(limit int, now int64) int {
	for len(r.cleared) > 0 {
		slot := r.cleared[len(r.cleared)-1]
		if r.cleared = r.cleared[:len(r.cleared)-1]; r.marks[slot] == 0 {
			return int(slot)
		}
	}
	n := len(r.marks)
	if n < limit {
		return n
	}
	steps := n
	if n < maxRingKeys { // the ring can still grow, so the search for an unprotected key is bounded
		steps = min(n, 64)
	}
	for range steps { // skip keys that are protected until the import ends
		if r.nextSlot %= n; r.protectUntil[r.nextSlot] != untilImported {
			break
		}
		r.nextSlot++
	}
	if r.nextSlot %= n; n < maxRingKeys && int64(r.protectUntil[r.nextSlot]) > now {
		return n // the keys that follow are newer, so they are protected too
	}
	r.nextSlot++
	return r.nextSlot - 1
}

// setSlot writes a mark to a slot, which may be the one after the last.
func (r *ring) setSlot(slot int, mark uint64, protectUntil uint32) {
	if slot == len(r.marks) {
		r.marks, r.protectUntil = append(r.marks, 0), append(r.protectUntil, 0)
	}
	if r.slots != nil {
		delete(r.slots, r.marks[slot]&^markElsewhere)
		r.slots[mark&^markElsewhere] = uint16(slot)
	}
	r.marks[slot], r.protectUntil[slot] = mark, max(protectUntil, r.protectUntil[slot])
	r.highest = max(r.highest, mark&^markElsewhere)
}
