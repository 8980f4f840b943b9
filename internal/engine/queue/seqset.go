package queue

// seqSet is a set of sequence numbers.
type seqSet struct{ members map[uint64]struct{} }

func (s *seqSet) len() int { return len(s.members) }

func (s *seqSet) has(seq uint64) bool {
	_, ok := s.members[seq]
	return ok
}

func (s *seqSet) add(seq uint64) {
	if s.members == nil {
		s.members = map[uint64]struct{}{}
	}
	s.members[seq] = struct{}{}
}

// remove reports whether seq was in the set.
func (s *seqSet) remove(seq uint64) bool {
	defer delete(s.members, seq)
	return s.has(seq)
}

// moveTo empties s into other.
func (s *seqSet) moveTo(other *seqSet) {
	for seq := range s.members {
		other.add(seq)
	}
	*s = seqSet{}
}
