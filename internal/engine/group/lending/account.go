package lending

import (
	"cmp"
	"iter"
	"maps"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// activeTime is how long a partition keeps its share of a window after its last loan.
const activeTime ticket.Time = 1_000_000

// Loan is a job that a member holds.
type Loan struct {
	Lender message.NodeID
	Since  ticket.Time
	Bytes  int
	// Topic is the hash of the topic if the policy is ByTopic, and otherwise 0.
	Topic uint64
	// LeavesRoom: the partition could have lent another job to the member.
	LeavesRoom bool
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
	// grant is what the partition has left of its last grant.
	grant    places
	hasAsked bool
}

// places are the numbers of a Grant that change with each job.
type places struct{ room, slow, trial int }

func (p places) takeOne() places {
	left := max(p.room-1, 0)
	return places{room: p.room - 1, slow: min(p.slow, left), trial: min(p.trial, left)}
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
	l.held++
	l.grant = l.grant.takeOne()
	l.last, l.lastAt = id, loan.Since
	a.window.recordArrival(loan, len(a.loans))
	a.loans[id] = loan
	a.bytes += int64(loan.Bytes)
	return true
}

// Close records that the member no longer holds a job. It returns false if the account does not have the job.
func (a *Account) Close(id ticket.ID) (Loan, bool) {
	loan, ok := a.loans[id]
	if ok {
		delete(a.loans, id)
		a.bytes -= int64(loan.Bytes)
		a.findLender(loan.Lender).held--
	}
	return loan, ok
}

// RecordCompletion follows Close for a job that the member has completed. boundWork is the time that the member has worked on a
// QoS 2 job, without the network's. It is 0 for any other job.
func (a *Account) RecordCompletion(loan Loan, now, boundWork ticket.Time) {
	a.window.recordCompletion(loan, len(a.loans), now, boundWork)
}

// Len returns the number of jobs that the member holds.
func (a *Account) Len() int { return len(a.loans) }

// Bytes returns their size.
func (a *Account) Bytes() int64 { return a.bytes }

// JobTime returns the time that the member needs for a job, or 0 if it has completed none.
func (a *Account) JobTime() ticket.Time { return a.window.jobTime }

// IsSlow reports whether a job that waits behind another one may wait for long. It is true until the first completion.
func (a *Account) IsSlow() bool { return a.window.isSlow() }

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
	return min(cmp.Or(limits.Fixed, a.window.size()), limits.Jobs)
}

// Divide calls send for each partition whose room has changed. Each partition that is lending gets an equal share of the window,
// at least 1, as far as the window is free. The partitions may use the same free place at once; the surplus then waits in the
// member's queue.
func (a *Account) Divide(limits Limits, now ticket.Time, send func(message.NodeID, Grant)) {
	a.window.review(len(a.loans), now)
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
		if room == 0 && l.held == 0 && l.grant.room > 0 && size > 0 && !limits.IsStalled {
			room = 1 // otherwise the nearest partition would take each free place first, and the others would starve
		}
		if g := a.ratePlaces(room, limits); g != l.grant || l.hasAsked {
			l.grant, l.hasAsked = g, false
			send(l.node, Grant{Room: g.room, Slow: g.slow, Trial: g.trial, Last: l.last, Spare: limits.Jobs - size})
		}
	}
}

// ratePlaces finds the places in which a job would wait behind a slow one.
func (a *Account) ratePlaces(room int, limits Limits) places {
	p := places{room: room}
	if room == 0 || !a.window.isSlow() {
		return p
	}
	p.slow = room
	if len(a.loans) == 0 {
		p.slow--
	}
	if limits.Fixed == 0 && a.window.trial > 0 {
		proven := a.window.size() - a.window.trial
		p.trial = min(max(len(a.loans)+room-proven, 0), p.slow)
	}
	return p
}
