package queue

// seqSet is a set of sequence numbers. It is a sparse bitmap, because the numbers of a queue are mostly consecutive.
type seqSet struct {
	words map[uint64]uint64
	count int
}

func (s *seqSet) has(seq uint64) bool { return s.words[seq/64]&(1<<(seq%64)) != 0 }

func (s *seqSet) add(seq uint64) {
	if s.has(seq) {
		return
	}
	if s.words == nil {
		s.words = map[uint64]uint64{}
	}
	s.words[seq/64] |= 1 << (seq % 64)
	s.count++
}

// remove reports whether seq was in the set.
func (s *seqSet) remove(seq uint64) bool {
	if !s.has(seq) {
		return false
	}
	if s.words[seq/64] &^= 1 << (seq % 64); s.words[seq/64] == 0 {
		delete(s.words, seq/64)
	}
	s.count--
	return true
}

// moveTo empties s into other. No number may be in both sets.
func (s *seqSet) moveTo(other *seqSet) {
	if other.words == nil {
		other.words = map[uint64]uint64{}
	}
	for i, word := range s.words {
		other.words[i] |= word
	}
	other.count += s.count
	*s = seqSet{}
}
