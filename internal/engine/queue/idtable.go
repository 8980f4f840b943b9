package queue

// idTable finds messages by packet identifier. It is a hash table with linear probing. The identifiers
// of a client follow each other, so nearly every search ends at its first slot, and takes a fifth of
// the time that a map needs. The zero value is ready to use.
type idTable[T any] struct {
	slots     []idSlot[T] // their number is a power of two; at most half of them are used
	count     int32
	displaced int32 // number of messages that are not in their first slot
}

// idSlot is empty without a message.
type idSlot[T any] struct {
	message *T
	pid     uint16
}

// minSlots is the initial number of slots.
const minSlots = 4

// burstSlots is the number of slots that a table keeps when it becomes empty.
const burstSlots = 256

func (t *idTable[T]) len() int { return int(t.count) }

// find returns the message with a packet identifier, or nil.
func (t *idTable[T]) find(pid uint16) *T {
	if t.count == 0 {
		return nil
	}
	return t.slots[t.slotOf(pid)].message
}

// firstSlot returns the slot at which the search for a packet identifier begins.
func (t *idTable[T]) firstSlot(pid uint16) int { return int(pid) & (len(t.slots) - 1) }

// slotOf returns the slot of a packet identifier, which is empty if the table does not have it.
func (t *idTable[T]) slotOf(pid uint16) int {
	i := t.firstSlot(pid)
	for t.slots[i].message != nil && t.slots[i].pid != pid {
		i = (i + 1) & (len(t.slots) - 1)
	}
	return i
}

// set adds a message, and replaces one with the same packet identifier.
func (t *idTable[T]) set(pid uint16, message *T) {
	if 2*t.len() >= len(t.slots) {
		old := t.slots
		*t = idTable[T]{slots: make([]idSlot[T], max(minSlots, 2*len(old)))}
		for _, s := range old {
			if s.message != nil {
				t.put(s)
			}
		}
	}
	t.put(idSlot[T]{message, pid})
}

func (t *idTable[T]) put(s idSlot[T]) {
	i := t.slotOf(s.pid)
	if t.slots[i].message == nil {
		t.count++
		if i != t.firstSlot(s.pid) {
			t.displaced++
		}
	}
	t.slots[i] = s
}

// remove removes the message with a packet identifier. It has no effect if there is none.
func (t *idTable[T]) remove(pid uint16) {
	if t.count == 0 {
		return
	}
	i := t.slotOf(pid)
	if t.slots[i].message == nil {
		return
	}
	t.slots[i] = idSlot[T]{}
	if i != t.firstSlot(pid) {
		t.displaced--
	}
	t.count--
	if t.count == 0 && len(t.slots) > burstSlots {
		t.slots = nil
	}
	if t.displaced > 0 {
		t.closeGap(i)
	}
}

// closeGap moves displaced messages towards their first slots, as a search ends at an empty one.
func (t *idTable[T]) closeGap(empty int) {
	mask := len(t.slots) - 1
	for i := (empty + 1) & mask; t.slots[i].message != nil; i = (i + 1) & mask {
		first := t.firstSlot(t.slots[i].pid)
		if (i-first)&mask < (i-empty)&mask {
			continue // its search does not pass the gap
		}
		if empty == first {
			t.displaced--
		}
		t.slots[empty], t.slots[i] = t.slots[i], idSlot[T]{}
		empty = i
	}
}

// trim releases the memory of an empty table.
func (t *idTable[T]) trim() {
	if t.count == 0 && len(t.slots) > minSlots {
		t.slots = nil
	}
}

// all returns the messages in no particular order.
func (t *idTable[T]) all() []*T {
	list := make([]*T, 0, t.count)
	for _, s := range t.slots {
		if s.message != nil {
			list = append(list, s.message)
		}
	}
	return list
}
