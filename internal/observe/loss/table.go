package loss

import (
	"container/heap"
	"strings"
)

// table has the keys with the most losses. A new key replaces the one with the fewest, and gets its
// rank. So a key that goes on losing messages stays, even if many others lose one each
// (Space-Saving, Metwally et al. 2005). The counts are those of the key alone.
type table struct {
	scale scale
	by    map[Key]*entry
	heap  ranking
	// full: keys have lost their place, so those that come may have been there before.
	full bool
	// replacedAt is the minute in which that last happened.
	replacedAt uint32
}

type entry struct {
	key  Key
	rank uint64
	at   int // in the heap
	// entered is the minute in which the key got its place, 0 if it was never without.
	entered uint32
	series  series
}

func newTable(sc scale) table { return table{scale: sc, by: map[Key]*entry{}} }

func (t *table) add(k Key, c cell) {
	e := t.by[k]
	if e == nil {
		e = t.enter(k, c.at)
	}
	e.series.add(t.scale, c)
	e.rank += c.n
	heap.Fix(&t.heap, e.at)
}

func (t *table) enter(k Key, now uint32) *entry {
	e := &entry{key: Key{strings.Clone(k.Mountpoint), strings.Clone(k.Name)}} // not the packet that they are a part of
	if len(t.heap) < tracked {
		if t.full {
			e.entered = now
		}
		heap.Push(&t.heap, e)
	} else {
		t.full, t.replacedAt = true, now
		least := t.heap[0]
		delete(t.by, least.key)
		e.rank, e.at, e.entered = least.rank, 0, now
		t.heap[0] = e
	}
	t.by[e.key] = e
	return e
}

// thin removes the keys without losses, and ranks the others again.
func (t *table) thin(now uint32) {
	kept := t.heap[:0]
	for _, e := range t.heap {
		if row := e.row(t.scale, now, 0); row.Sum() > 0 {
			e.rank = row.Sum()
			kept = append(kept, e)
		} else {
			delete(t.by, e.key)
		}
	}
	clear(t.heap[len(kept):])
	t.heap = kept
	for i, e := range kept {
		e.at = i
	}
	heap.Init(&t.heap)
	t.full = t.full && len(kept) > 0
}

func (e *entry) row(sc scale, now, from uint32) Row {
	e.series.fold(sc, now)
	r := Row{Key: e.key, Partial: e.entered > from}
	e.series.addTo(&r, from)
	return r
}

// ranking is a heap with the lowest rank first.
type ranking []*entry

func (r ranking) Len() int           { return len(r) }
func (r ranking) Less(i, j int) bool { return r[i].rank < r[j].rank }
func (r ranking) Swap(i, j int) {
	r[i], r[j] = r[j], r[i]
	r[i].at, r[j].at = i, j
}

// Push implements heap.Interface.
func (r *ranking) Push(x any) {
	e := x.(*entry)
	e.at = len(*r)
	*r = append(*r, e)
}

// Pop implements heap.Interface.
func (r *ranking) Pop() any {
	old := *r
	e := old[len(old)-1]
	old[len(old)-1] = nil
	*r = old[:len(old)-1]
	return e
}
