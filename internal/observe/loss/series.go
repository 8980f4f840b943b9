package loss

import "time"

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
