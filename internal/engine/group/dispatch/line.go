package dispatch

import "slices"

// rank says how soon a member would begin its next job. Members of a lower rank get jobs first.
type rank int

const (
	// rankPrompt: the member is idle or fast.
	rankPrompt rank = iota
	// rankSlow and rankTrial are described in Credit.
	rankSlow
	rankTrial
	ranks
)

func (w *Worker) findRank() rank {
	switch left := w.Room - w.underway.Len(); {
	case left > w.Slow:
		return rankPrompt
	case left > w.Trial:
		return rankSlow
	}
	return rankTrial
}

// line has members in the order of their turns. It links the members themselves, so that a turn needs no allocation.
type line struct{ first, last *Worker }

// place is the position of a member in a line. It is zero if the member is in none.
type place struct {
	line           *line
	previous, next *Worker
	turn           uint64
}

func (l *line) push(w *Worker, turn uint64) {
	w.place = place{line: l, previous: l.last, turn: turn}
	if l.last == nil {
		l.first = w
	} else {
		l.last.next = w
	}
	l.last = w
}

func (w *Worker) leaveLine() {
	if w.line == nil {
		return
	}
	if w.previous == nil {
		w.line.first = w.next
	} else {
		w.previous.next = w.next
	}
	if w.next == nil {
		w.line.last = w.previous
	} else {
		w.next.previous = w.previous
	}
	w.place = place{}
}

// findFirst returns the first member that has not refused a job, or nil.
func (l *line) findFirst(refusers []uint64) *Worker {
	w := l.first
	for w != nil && slices.Contains(refusers, w.hash) {
		w = w.next
	}
	return w
}
