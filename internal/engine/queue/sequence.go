package queue

// ownBase is the first sequence number of messages delivered on this node. Messages imported
// from former owners get lower ones during the import, so that they are sent first.
const ownBase = 1 << 32

// betweenRoom is the number of messages of other nodes that fit between two stays of a
// session.
const betweenRoom = 1 << 32

// sequence assigns the sequence numbers of a queue, by which it is ordered on disk. They may have gaps, and stay
// below memoryBase. During an
// import the order is:
//
// 1. messages that the source had imported itself (below ownBase),
// 2. messages of the session's previous stay here,
// 3. messages delivered at the source,
// 4. messages delivered here now.
//
// Guarded by Queue.mu.
type sequence struct {
	next       uint64 // number of the next message delivered here
	nextImport uint64 // number of the next imported message that is older than all others here
	// nextBetween is the number of the next imported message that is younger than the
	// messages of the previous stay and older than those delivered now, endBetween the end of
	// that range. Both are 0 if no message was left from a previous stay.
	nextBetween, endBetween uint64
}

// assignNext returns the number of a message that is delivered here.
func (s *sequence) assignNext() uint64 {
	s.next++
	return s.next - 1
}

// assignImport returns the number for a message that has number at on its source. One that comes after
// the import follows all others.
func (s *sequence) assignImport(at uint64, importing bool) uint64 {
	switch {
	case !importing:
	case s.nextBetween < s.endBetween && at >= ownBase:
		s.nextBetween++
		return s.nextBetween - 1
	case s.nextImport < ownBase:
		s.nextImport++
		return s.nextImport - 1
	}
	return s.assignNext()
}

// reserveBetween reserves numbers after the messages of the session's previous stay here.
func (s *sequence) reserveBetween() {
	s.nextBetween, s.endBetween = s.next, s.next+betweenRoom
	s.next = s.endBetween
}
