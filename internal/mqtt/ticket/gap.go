package ticket

import "math"

// Gap records, on the owner of queues, whether the outboxes of another node may still have entries that are older than some in
// the queues. If they may, the gap is open. A flush closes it: the node offers all its entries, and then answers. The zero value is closed.
//
// For example, a client publishes message 1 on node A, loses its connection, and publishes message 2 on node B. While the gap of A
// is open, message 1 may still be in an outbox of A, so Holds makes message 2 wait.
//
// Connections are numbered in the order of their registrations, from 1.
type Gap struct {
	// since is the first connection whose client may have left messages on the node, or 0.
	since uint64
	// next is since for the calls of Open that the running flush does not cover.
	next uint64
	// flushed is the time at which the last finished flush began.
	flushed Time
}

const (
	// UnknownConnection stands for a connection that has ended, and may have been the latest one.
	UnknownConnection = math.MaxUint64 - 1
	// NoConnection opens a gap only for the queues that have just arrived.
	NoConnection = math.MaxUint64
)

// IsOpen reports whether the node has to be flushed.
func (g *Gap) IsOpen() bool { return g.since != 0 }

// Open records that the clients of a connection and of all later ones may have left messages on the node.
func (g *Gap) Open(connection uint64) {
	if g.since == 0 || connection < g.since {
		g.since = connection
	}
	if g.next == 0 || connection < g.next {
		g.next = connection
	}
}

// BeginFlush precedes each attempt to flush the node.
func (g *Gap) BeginFlush() { g.next = 0 }

// FinishFlush records the answer of the node. began is later than the tickets and arrivals that the owner had at BeginFlush. The gap
// stays open if the owner has refused some entries.
func (g *Gap) FinishFlush(began Time, isComplete bool) {
	g.flushed = began
	if isComplete {
		g.since = g.next
	}
}

// Holds reports whether an entry that another node has accepted must wait for this one. issued is the time of its ticket, connection
// that of its publisher, and arrived the time at which its queue came to the owner.
func (g *Gap) Holds(issued Time, connection uint64, arrived Time) bool {
	mayHaveMoved := connection >= g.since && issued > g.flushed
	return g.IsOpen() && (mayHaveMoved || arrived > g.flushed)
}
