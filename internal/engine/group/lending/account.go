package lending

import (
	"cmp"
	"iter"
	"maps"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// The bounds of a window. A QoS 2 job that was sent is bound to its member, so a slow member should hold only a few.
const (
	firstWindow = 8
	minWindow   = 2
	maxWindow   = 256
)

const (
	// reserve is the work that a member holds beyond two round trips.
	reserve ticket.Time = 100_000
	// activeTime is how long a partition keeps its share of a window after its last loan.
	activeTime ticket.Time = 1_000_000
)

// window adapts to the speed of a member, once for each full window of completed jobs.
type window struct {
	size, completed int
	began           ticket.Time
	// roundTrip is the shortest time of a job since the window was last at its minimum. With a larger window, even the first job
	// can wait for the others, because its PUBREL is behind them.
	roundTrip ticket.Time
}

func (w *window) get() int { return cmp.Or(w.size, firstWindow) }

func (w *window) recordCompletion(loan Loan, now ticket.Time) {
	if took := now - min(loan.Since, now); w.roundTrip == 0 || took < w.roundTrip || loan.ahead < minWindow && w.get() == minWindow {
		w.roundTrip = took
	}
	if w.completed == 0 {
		w.began = max(w.began, loan.Since)
	}
	if w.completed++; w.completed < w.get() {
		return
	}
	elapsed := max(now-min(w.began, now), 1)
	wanted := (ticket.Time(w.completed)*(2*w.roundTrip+reserve) + elapsed - 1) / elapsed
	w.size, w.completed, w.began = max(int(min(wanted, ticket.Time(2*w.get()), maxWindow)), minWindow), 0, now
}

// Loan is a job that a member holds.
type Loan struct {
	Lender message.NodeID
	Since  ticket.Time
	Bytes  int
	ahead  int // the jobs that the member held when this one arrived
}

// Account divides the window of a member among the partitions.
type Account struct {
	window  window
	loans   map[ticket.ID]Loan
	bytes   int64
	lenders []lender
}

type lender struct {
	node   message.NodeID
	held   int
	last   ticket.ID
	lastAt ticket.Time
	// room is what the partition has left of its last grant.
	room     int
	hasAsked bool
}

func (a *Account) findLender(node message.NodeID) *lender {
	for i := range a.lenders {
		if a.lenders[i].node == node {
			return &a.lenders[i]
		}
	}
	a.lenders = append(a.lenders, lender{node: node})
	return &a.lenders[len(a.lenders)-1]
}

// RecordQuestion makes the next Divide send a grant to a partition.
func (a *Account) RecordQuestion(node message.NodeID) { a.findLender(node).hasAsked = true }

// Open records a job that has arrived. It returns false if the member holds it already.
func (a *Account) Open(id ticket.ID, loan Loan) bool {
	if _, ok := a.loans[id]; ok {
		return false
	}
	if a.loans == nil {
		a.loans = map[ticket.ID]Loan{}
	}
	l := a.findLender(loan.Lender)
	l.held, l.room, l.last, l.lastAt = l.held+1, l.room-1, id, loan.Since
	loan.ahead = len(a.loans)
	a.loans[id] = loan
	a.bytes += int64(loan.Bytes)
	return true
}

// Close records that the member no longer holds a job.
func (a *Account) Close(id ticket.ID, isCompleted bool, now ticket.Time) {
	loan, ok := a.loans[id]
	if !ok {
		return
	}
	delete(a.loans, id)
	a.bytes -= int64(loan.Bytes)
	if a.findLender(loan.Lender).held--; isCompleted {
		a.window.recordCompletion(loan, now)
	}
}

// Len returns the number of jobs that the member holds.
func (a *Account) Len() int { return len(a.loans) }

// Bytes returns their size.
func (a *Account) Bytes() int64 { return a.bytes }

// RoundTrip returns the time that the member needs for a job, or 0 if it has completed none.
func (a *Account) RoundTrip() ticket.Time { return a.window.roundTrip }

// Loans lists the jobs that the member holds. The caller may close them meanwhile.
func (a *Account) Loans() iter.Seq2[ticket.ID, Loan] { return maps.All(a.loans) }

// Limits are those of the client.
type Limits struct {
	Jobs int
	// Fixed replaces the adapted window, unless it is 0.
	Fixed int
	// Bytes is 0 for no limit.
	Bytes int64
	// IsStalled: the member takes no further job at present.
	IsStalled bool
}

// Window returns the number of jobs that the member may hold.
func (a *Account) Window(limits Limits) int {
	return min(cmp.Or(limits.Fixed, a.window.get()), limits.Jobs)
}

// Divide calls send for each partition whose room has changed. Each partition that is lending gets an equal share of the window,
// at least 1, as far as the window is free. The partitions may use the same free place at once; the surplus then waits in the
// member's queue.
func (a *Account) Divide(limits Limits, now ticket.Time, send func(message.NodeID, Grant)) {
	size := a.Window(limits)
	free := size - len(a.loans)
	if limits.IsStalled || limits.Bytes > 0 && a.bytes >= limits.Bytes {
		free = 0
	}
	for i := range a.lenders {
		l, sharers := &a.lenders[i], 1
		for k, other := range a.lenders {
			if k != i && (other.held > 0 || other.lastAt+activeTime > now) {
				sharers++
			}
		}
		room := max(min(max(size/sharers, 1)-l.held, free), 0)
		if room == 0 && l.held == 0 && l.room > 0 && size > 0 && !limits.IsStalled {
			room = 1 // otherwise the nearest partition would take each free place first, and the others would starve
		}
		if room != l.room || l.hasAsked {
			l.room, l.hasAsked = room, false
			send(l.node, Grant{Room: room, Last: l.last, Spare: limits.Jobs - size})
		}
	}
}
