package ticket

import "math"

// State is the progress of an entry. Where two versions of an entry meet, the higher state wins.
type State byte

// The states. Only Waiting, Sent and Received are stored. An entry is Done if its queue has seen it and no longer has it.
const (
	Unseen State = iota
	Waiting
	Sent
	Received
	Done
)

// Entry has the parts of a stored entry that a merge needs.
type Entry struct {
	ID    ID
	State State
}

// Version is the content of a queue in one store, within some span of time.
type Version struct {
	// Seen has the ids of all entries that the queue has ever had in this store, including those that are done.
	Seen Set
	// Entries are all entries within the span that are not done.
	Entries []Entry
}

// Pair is one entry in two versions. If Theirs is higher than Ours, our entry has to be added, raised or deleted.
type Pair struct {
	Ours, Theirs State
	// OurIndex and TheirIndex refer to Version.Entries. They are -1 for the states Unseen and Done.
	OurIndex, TheirIndex int
}

// Merge pairs the entries of two versions that cover the same span. The caller gives each entry the higher of its states, and
// adds their Seen to its own, all in one batch. Repeating or reordering merges does not change the result.
func Merge(ours, theirs Version) []Pair {
	pairs := make([]Pair, len(ours.Entries), len(ours.Entries)+len(theirs.Entries))
	indexes := make(map[ID]int, len(ours.Entries))
	for i, e := range ours.Entries {
		pairs[i], indexes[e.ID] = Pair{e.State, theirs.explainMissing(e.ID), i, -1}, i
	}
	for i, e := range theirs.Entries {
		if at, ok := indexes[e.ID]; ok {
			pairs[at].Theirs, pairs[at].TheirIndex = e.State, i
		} else {
			pairs = append(pairs, Pair{ours.explainMissing(e.ID), e.State, -1, i})
		}
	}
	return pairs
}

func (v Version) explainMissing(id ID) State {
	if v.Seen.Has(id) {
		return Done
	}
	return Unseen
}

// Verdict is the answer of a queue to one offered entry.
type Verdict byte

// The verdicts.
const (
	// New: the queue adds the entry.
	New Verdict = iota
	// Repeated: the queue has or had the entry.
	Repeated
	// Early: the queue lacks the entry that was offered before, and this one must not overtake it.
	Early
)

// Judge is Merge for a single waiting entry. follows is the sender's previous unanswered entry, or zero.
func (s Set) Judge(offered, follows ID) Verdict {
	switch {
	case s.Has(offered):
		return Repeated
	case !follows.IsZero() && !s.Has(follows):
		return Early
	}
	return New
}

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
