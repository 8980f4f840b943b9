package transfer

// OwnBase is the first sequence number of messages that are delivered on this node. Messages that are imported
// from former owners get lower numbers during the import, so they are sent first.
const OwnBase = 1 << 32

// betweenRoom is the number of messages from other nodes that fit between two stays of a session on this node.
const betweenRoom = 1 << 32

// sequence assigns the sequence numbers that order a queue on disk. They may have gaps. During an import
// the order is:
//
//  1. messages that the source had itself imported (below OwnBase),
//  2. messages from the session's previous stay on this node,
//  3. messages that were delivered at the source,
//  4. messages that are delivered on this node now.
type sequence struct {
	next       uint64 // the next number of group 4
	nextImport uint64 // the next number of group 1
	// nextBetween is the next number of group 3, and endBetween is the end of that range. Both are 0 if
	// group 2 is empty; group 3 then continues group 1.
	nextBetween, endBetween uint64
}

// RestoreSequence sets the numbers that follow the stored messages. next follows all of them, and lastImported is
// the highest stored number below OwnBase. Both are 0 if there is no such message.
func (s *State) RestoreSequence(next, lastImported uint64) {
	s.sequence.next, s.sequence.nextImport = max(next, OwnBase), lastImported+1
}

// NextSeq returns a number that is higher than those of all messages in the queue.
func (s *State) NextSeq() uint64 { return s.sequence.next }

// AssignSeq returns the sequence number for a message that is delivered on this node.
func (s *State) AssignSeq() uint64 { return s.sequence.assignNext() }

// Return is the event that the session has returned to this node, where messages are left from its previous stay. It
// reserves numbers behind them for the messages that other nodes have received since.
func (s *State) Return() {
	if q := &s.sequence; q.next > OwnBase {
		q.nextBetween, q.endBetween = q.next, q.next+betweenRoom
		q.next = q.endBetween
	}
}

func (q *sequence) assignNext() uint64 {
	q.next++
	return q.next - 1
}

// assignImport returns the number for a message that has the number atSource at its source. A message that
// arrives after the import has ended follows all others.
func (q *sequence) assignImport(atSource uint64, importing bool) uint64 {
	switch {
	case !importing:
	case q.nextBetween < q.endBetween && atSource >= OwnBase:
		q.nextBetween++
		return q.nextBetween - 1
	case q.nextImport < OwnBase:
		q.nextImport++
		return q.nextImport - 1
	}
	return q.assignNext()
}
