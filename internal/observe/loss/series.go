package loss

import "time"

// Times are minutes since 1970. Of the last hour each minute is known, of the day
// before each quarter of an hour.
const (
	hour    = 60
	day     = 24 * hour
	quarter = 15
)

// MaxSince is how far back losses are known.
const MaxSince = day * time.Minute

func minuteOf(t time.Time) uint32 { return uint32(t.Unix() / 60) }

func timeOf(minute uint32) time.Time { return time.Unix(int64(minute)*60, 0) }

// begin is the minute from which on losses count that are asked for of the last time.
func begin(now uint32, since time.Duration) uint32 {
	minutes := uint32(min(since+time.Minute-1, MaxSince) / time.Minute)
	if minutes <= hour {
		return now - minutes
	}
	return (now - minutes) / quarter * quarter
}

// cell has the losses for one reason within one minute, or one quarter of an hour.
type cell struct {
	at     uint32 // where it begins
	reason Reason
	n      uint64
}

// series has the losses of a day: only of times in which there were some.
type series struct {
	minutes, quarters []cell // oldest first
}

func (s *series) add(now uint32, r Reason, n uint64) {
	if len(s.minutes) > 0 && s.minutes[0].at+hour < now {
		s.fold(now)
	}
	s.minutes = put(s.minutes, now, r, n)
}

// put adds to the cell of that time and reason, which is among the last.
func put(cells []cell, at uint32, r Reason, n uint64) []cell {
	for i := len(cells) - 1; i >= 0 && cells[i].at >= at; i-- {
		if cells[i].at == at && cells[i].reason == r {
			cells[i].n += n
			return cells
		}
	}
	return append(cells, cell{at, r, n})
}

// fold combines minutes older than an hour into quarters of an hour, and deletes counts older than
// a day.
func (s *series) fold(now uint32) {
	old := 0
	for ; old < len(s.minutes) && s.minutes[old].at+hour < now; old++ {
		c := s.minutes[old]
		s.quarters = put(s.quarters, c.at/quarter*quarter, c.reason, c.n)
	}
	s.minutes = drop(s.minutes, old)
	old = 0
	for old < len(s.quarters) && s.quarters[old].at+day+quarter <= now {
		old++
	}
	s.quarters = drop(s.quarters, old)
}

// drop removes the first n cells and keeps the room that they had.
func drop(cells []cell, n int) []cell {
	if n == 0 {
		return cells
	}
	return cells[:copy(cells, cells[n:])]
}

// sum returns the counts of the periods that began at from or later.
func (s *series) sum(from uint32) (counts [reasons]uint64, last time.Time) {
	newest := uint32(0)
	for _, cells := range [][]cell{s.quarters, s.minutes} {
		for _, c := range cells {
			if c.at >= from {
				counts[c.reason] += c.n
				newest = max(newest, c.at)
			}
		}
	}
	if newest > 0 {
		last = timeOf(newest)
	}
	return counts, last
}
