package dispatch

import (
	"math/bits"
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// jobTable has the jobs of an Account. It is a hash table with linear probing, because every job is added and removed once, and a
// map takes five times as long for that. The zero value is ready to use.
type jobTable struct {
	slots []jobSlot // their number is a power of two; at most half of them are used
	count int
}

type jobSlot struct {
	id     ticket.ID
	job    Job
	isUsed bool
}

const minJobSlots = 4

// findFirstSlot returns the slot at which the search for a job begins. The multiplication spreads times with any step over the table.
func (t *jobTable) findFirstSlot(id ticket.ID) int {
	const goldenRatio = 0x9e3779b97f4a7c15
	slot, _ := bits.Mul64((uint64(id.Time)^uint64(id.Run))*goldenRatio, uint64(len(t.slots)))
	return int(slot)
}

// findSlot returns the slot of a job, which is unused if the table lacks the job. The table must have slots.
func (t *jobTable) findSlot(id ticket.ID) int {
	i := t.findFirstSlot(id)
	for t.slots[i].isUsed && t.slots[i].id != id {
		i = (i + 1) & (len(t.slots) - 1)
	}
	return i
}

func (t *jobTable) has(id ticket.ID) bool { return t.count > 0 && t.slots[t.findSlot(id)].isUsed }

// add adds a job that the table lacks.
func (t *jobTable) add(id ticket.ID, job Job) {
	if 2*t.count >= len(t.slots) {
		t.grow()
	}
	s := &t.slots[t.findSlot(id)]
	s.id, s.job = id, job
	s.isUsed = true
	t.count++
}

func (t *jobTable) grow() {
	old := t.slots
	t.slots = make([]jobSlot, max(minJobSlots, 2*len(old)))
	for _, s := range old {
		if s.isUsed {
			t.slots[t.findSlot(s.id)] = s
		}
	}
}

// remove returns false if the table lacks the job.
func (t *jobTable) remove(id ticket.ID) (job Job, ok bool) {
	if t.count == 0 {
		return job, false
	}
	gap := t.findSlot(id)
	if !t.slots[gap].isUsed {
		return job, false
	}
	job = t.slots[gap].job
	t.count--
	// A search ends at an unused slot, so each later job whose search passes the gap moves into it.
	mask := len(t.slots) - 1
	for i := (gap + 1) & mask; t.slots[i].isUsed; i = (i + 1) & mask {
		if first := t.findFirstSlot(t.slots[i].id); (i-first)&mask >= (i-gap)&mask {
			t.slots[gap] = t.slots[i]
			gap = i
		}
	}
	t.slots[gap].isUsed = false
	return job, true
}

// visit yields a copy of the jobs, because a removal moves others.
func (t *jobTable) visit(yield func(ticket.ID, Job) bool) {
	if t.count == 0 {
		return
	}
	for _, s := range slices.Clone(t.slots) {
		if s.isUsed && !yield(s.id, s.job) {
			return
		}
	}
}
