package loss

import (
	"container/heap"
	"strings"
	"time"
)

// history has the losses at one scale. The day and the month rank their clients and topics separately, so that the large losses of last
// week and the small ones of today do not take each other's rows.
type history struct {
	scale           scale
	all             series
	clients, topics table
	thinned         uint32 // the step in which the tables were last thinned out
}

func newHistory(sc scale) history {
	return history{scale: sc, clients: newTable(sc), topics: newTable(sc)}
}

// add counts the messages of a cell. A key without a name gets no row.
func (h *history) add(client, topic Key, c cell) {
	now := c.at
	if step := now / h.scale.step; step != h.thinned {
		h.thinned = step
		h.all.fold(h.scale, now)
		h.clients.thin(now)
		h.topics.thin(now)
	}
	h.all.add(h.scale, c)
	if client.Name != "" {
		h.clients.add(client, c)
	}
	if topic.Name != "" {
		h.topics.add(topic, c)
	}
}

// Times are minutes since 1970.
const (
	quarter = 15
	hour    = 60
	day     = 24 * hour
	month   = 30 * day
)

// MaxSince is how far back losses are known.
const MaxSince = month * time.Minute

// scale bounds the size of a series. The series has each of the last exact minutes, and periods of one step up to the age span.
type scale struct{ exact, step, span uint32 }

func minuteOf(t time.Time) uint32 { return uint32(t.Unix() / 60) }

func timeOf(minute uint32) time.Time { return time.Unix(int64(minute)*60, 0) }

// findStart returns the first minute of a report on the last time.
func (sc scale) findStart(now uint32, since time.Duration) uint32 {
	minutes := uint32(min(since+time.Minute-1, MaxSince) / time.Minute)
	if minutes <= sc.exact {
		return now - minutes
	}
	return (now - minutes) / sc.step * sc.step
}

// cell has the losses for one reason within one minute, or one step.
type cell struct {
	at     uint32 // where it begins
	reason Reason
	// offset is the number of seconds from at to the last loss.
	offset uint16
	n      uint64
}

func newCell(t time.Time, r Reason, n uint64) cell {
	return cell{at: minuteOf(t), reason: r, offset: uint16(t.Unix() % 60), n: n}
}

// series has cells only for the times in which there were losses.
type series struct {
	minutes, periods []cell // oldest first
}

func (s *series) add(sc scale, c cell) {
	if len(s.minutes) > 0 && s.minutes[0].at+sc.exact < c.at {
		s.fold(sc, c.at)
	}
	s.minutes = put(s.minutes, c)
}

// put adds c to the cell of its time and reason, which is among the last.
func put(cells []cell, c cell) []cell {
	for i := len(cells) - 1; i >= 0 && cells[i].at >= c.at; i-- {
		if old := &cells[i]; old.at == c.at && old.reason == c.reason {
			old.n, old.offset = old.n+c.n, max(old.offset, c.offset)
			return cells
		}
	}
	return append(cells, c)
}

// fold combines old minutes into periods, and deletes the periods that are too old.
func (s *series) fold(sc scale, now uint32) {
	old := 0
	for ; old < len(s.minutes) && s.minutes[old].at+sc.exact < now; old++ {
		c := s.minutes[old]
		late := c.at % sc.step
		c.at, c.offset = c.at-late, c.offset+uint16(60*late)
		s.periods = put(s.periods, c)
	}
	s.minutes = drop(s.minutes, old)
	old = 0
	for old < len(s.periods) && s.periods[old].at+sc.span+sc.step <= now {
		old++
	}
	s.periods = drop(s.periods, old)
}

// drop removes the first n cells and keeps the room that they had.
func drop(cells []cell, n int) []cell {
	if n == 0 {
		return cells
	}
	return cells[:copy(cells, cells[n:])]
}

// addTo adds to r the periods that began at from or later.
func (s *series) addTo(r *Row, from uint32) {
	for _, cells := range [][]cell{s.periods, s.minutes} {
		for _, c := range cells {
			if c.at >= from {
				r.Counts[c.reason] += c.n
				r.LastSeconds[c.reason] = max(r.LastSeconds[c.reason], 60*c.at+uint32(c.offset))
			}
		}
	}
}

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
