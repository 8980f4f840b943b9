package lending

import "slices"

// rank says how soon a member would begin its next job. Members of a lower rank get jobs first.
type rank int

const (
	// rankPrompt: the member is idle or fast.
	rankPrompt rank = iota
	// rankSlow and rankTrial are described in Grant.
	rankSlow
	rankTrial
	ranks
)

func (b *Borrower) findRank() rank {
	switch left := b.Room - b.underway.Len(); {
	case left > b.Slow:
		return rankPrompt
	case left > b.Trial:
		return rankSlow
	}
	return rankTrial
}

// line has members in the order of their turns. It links the members themselves, so that a turn needs no allocation.
type line struct{ first, last *Borrower }

// place is the position of a member in a line. It is zero if the member is in none.
type place struct {
	line           *line
	previous, next *Borrower
	turn           uint64
}

func (l *line) push(b *Borrower, turn uint64) {
	b.place = place{line: l, previous: l.last, turn: turn}
	if l.last == nil {
		l.first = b
	} else {
		l.last.next = b
	}
	l.last = b
}

func (b *Borrower) leaveLine() {
	if b.line == nil {
		return
	}
	if b.previous == nil {
		b.line.first = b.next
	} else {
		b.previous.next = b.next
	}
	if b.next == nil {
		b.line.last = b.previous
	} else {
		b.next.previous = b.previous
	}
	b.place = place{}
}

// findFirst returns the first member that has not refused a job, or nil.
func (l *line) findFirst(refusers []uint64) *Borrower {
	b := l.first
	for b != nil && slices.Contains(refusers, b.hash) {
		b = b.next
	}
	return b
}
