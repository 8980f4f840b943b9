// Package ticket identifies and orders the entries of a queue, and merges two versions of a queue.
// It has no locks, no clock and no I/O. See internal/engine/DESIGN.md.
package ticket

import (
	"cmp"

	"github.com/mqadmin/mqadmin/internal/base/fields"
)

// Run is a random number that a node draws whenever it starts. It is never 0.
type Run uint64

// Time is in microseconds since 1970. The times of one run are all different.
type Time uint64

// ID identifies an entry in every store that ever has it.
type ID struct {
	Run  Run
	Time Time
}

// Ticket is the identity of an entry and its place in the queue.
type Ticket struct {
	ID
	// Previous is the time of the run's previous ticket for the same queue. It lets a Set store consecutive tickets as one span.
	Previous Time
}

// IsZero reports whether the id is missing.
func (id ID) IsZero() bool { return id.Run == 0 }

// AppendBinary appends the encoding that ReadID reads.
func (id ID) AppendBinary(b []byte) []byte {
	return fields.AppendNumbers(b, uint64(id.Run), uint64(id.Time))
}

// ReadID reads an id.
func ReadID(r *fields.Reader) ID { return ID{Run(r.Number()), Time(r.Number())} }

// AppendBinary appends the encoding that Read reads.
func (t Ticket) AppendBinary(b []byte) []byte {
	return fields.AppendNumbers(t.ID.AppendBinary(b), uint64(t.Time-t.Previous))
}

// Read reads a ticket.
func Read(r *fields.Reader) Ticket {
	id := ReadID(r)
	return Ticket{id, id.Time - min(Time(r.Number()), id.Time)}
}

// Issuer issues the tickets of one run, for queues that are named by Q.
type Issuer[Q comparable] struct {
	run    Run
	latest Time
	last   map[Q]Time
}

// NewIssuer returns the Issuer of a run.
func NewIssuer[Q comparable](run Run) *Issuer[Q] { return &Issuer[Q]{run: run, last: map[Q]Time{}} }

// Run returns the run of all tickets.
func (i *Issuer[Q]) Run() Run { return i.run }

// Observe makes all further tickets later than t, so that a slow clock cannot put a message before its cause. It returns the
// latest known time.
func (i *Issuer[Q]) Observe(t Time) Time {
	i.latest = max(i.latest, t)
	return i.latest
}

// NewID returns an unused id that belongs to no queue.
func (i *Issuer[Q]) NewID(now Time) ID { return ID{i.run, i.Observe(max(now, i.latest+1))} }

// Issue returns the next ticket for a queue.
func (i *Issuer[Q]) Issue(queue Q, now Time) Ticket {
	id := i.NewID(now)
	t := Ticket{id, cmp.Or(i.last[queue], id.Time-1)}
	i.last[queue] = id.Time
	return t
}

// IssueAside is Issue for a second series of entries, which may arrive long after later ones of the first. Its tickets have another run,
// because a span of the first series would cover them.
func (i *Issuer[Q]) IssueAside(series Q, now Time) Ticket {
	t := i.Issue(series, now)
	t.Run ^= 2 // the lowest bit has a meaning for restores
	return t
}

// Forget frees the memory for a queue. If the queue gets another ticket after all, its Set needs one more span.
func (i *Issuer[Q]) Forget(queue Q) { delete(i.last, queue) }
