package transfer

import "github.com/mqadmin/mqadmin/internal/mqtt/message"

// OwnBase is the first sequence number of messages that are delivered on this node. Messages that are imported
// from former owners get lower numbers during the import, so they are sent first.
const OwnBase = 1 << 32

// betweenRoom is the number of messages from other nodes that fit between two stays of a session on this node.
const betweenRoom = 1 << 32

// Imported messages get numbers from importBase upwards. Each source gets frontRoom numbers below that for the messages
// that it had imported itself.
const (
	importBase = OwnBase / 2
	frontRoom  = 1 << 24
)

// sequence assigns the sequence numbers that order a queue on disk. They may have gaps. A node that is interrupted while
// it imports has the oldest messages of its own source, so during an import the order is:
//
//  1. messages that the sources had themselves imported, those of the latest source first,
//  2. messages of sources that owned the session before its previous stay on this node,
//  3. messages that were delivered during that stay (OwnBase and above),
//  4. messages for that stay that arrive only now, and then those that were delivered at later sources,
//  5. messages that are delivered on this node now.
type sequence struct {
	next       uint64 // the next number of group 5
	nextImport uint64 // the next number of group 2
	lowest     uint64 // no message has a lower number
	// front is the range of group 1 that frontSource fills.
	front       numberRange
	frontSource message.NodeID
	// between is the range of group 4. It is empty if group 3 is; group 4 then continues group 2.
	between numberRange
}

// plainSequence returns the sequence of a queue that has imported nothing. next is 0 before RestoreSequence.
func plainSequence(next uint64) sequence {
	if next == 0 {
		return sequence{}
	}
	return sequence{next: next, nextImport: importBase, lowest: importBase}
}

// numberRange has the unused numbers from next up to, but not including, end.
type numberRange struct{ next, end uint64 }

func (r *numberRange) isEmpty() bool { return r.next >= r.end }

func (r *numberRange) take() uint64 {
	r.next++
	return r.next - 1
}

// RestoreSequence sets the numbers around the stored messages. next follows all of them. firstImported and
// lastImported are the lowest and the highest stored number below OwnBase. Each is 0 if there is no such message.
func (s *State) RestoreSequence(next, firstImported, lastImported uint64) {
	q := &s.sequence
	q.next, q.nextImport, q.lowest = max(next, OwnBase), max(lastImported+1, importBase), importBase
	if lastImported > 0 {
		q.lowest = firstImported
	}
}

// NextSeq returns a number that is higher than those of all messages in the queue.
func (s *State) NextSeq() uint64 { return s.sequence.next }

// AssignSeq returns the sequence number for a message that is delivered on this node.
func (s *State) AssignSeq() uint64 { return s.sequence.assignNext() }

// AssignSeqMatchedAt is AssignSeq for a message that another node has matched at a metadata index, which is 0 if it is not
// known. A message for the session's previous stay goes before the parts of later sources. It has arrived before them,
// because the transfer waits for it first.
func (s *State) AssignSeqMatchedAt(index uint64) uint64 {
	if index == 0 || index >= s.returnedAt {
		return s.AssignSeq()
	}
	return s.sequence.assignImport(Pull{}, OwnBase, s.stage == Importing)
}

// Return is the event that the session has returned to this node, where messages are left from its previous stay. It
// reserves numbers behind them for the messages that other nodes have received since.
func (s *State) Return() {
	if q := &s.sequence; q.next > OwnBase {
		q.between = numberRange{q.next, q.next + betweenRoom}
		q.next = q.between.end
	}
}

func (q *sequence) assignNext() uint64 {
	q.next++
	return q.next - 1
}

// assignImport returns the number for a message that has the number atSource at the source of p. A message that
// arrives after the import has ended follows all others.
func (q *sequence) assignImport(p Pull, atSource uint64, importing bool) uint64 {
	switch {
	case !importing:
	case !p.Earlier && atSource < OwnBase && q.reserveFront(p.Source):
		return q.front.take()
	case !p.Earlier && atSource >= OwnBase && !q.between.isEmpty():
		return q.between.take()
	case q.nextImport < OwnBase:
		q.nextImport++
		return q.nextImport - 1
	}
	return q.assignNext()
}

// reserveFront gives a source numbers below those of all messages, unless it has got them already. It reports whether
// the source has a number left.
func (q *sequence) reserveFront(source message.NodeID) bool {
	if source != q.frontSource && q.lowest > frontRoom {
		q.front, q.frontSource = numberRange{q.lowest - frontRoom, q.lowest}, source
		q.lowest = q.front.next
	}
	return source == q.frontSource && !q.front.isEmpty()
}
