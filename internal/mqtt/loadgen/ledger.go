package loadgen

import (
	"math"
	"sync"
)

// ledger records which messages of a publisher the broker has accepted, and which have reached a member of the shared group.
// Totals would not do: a message can arrive without an acknowledgement, and would then hide the loss of another.
type ledger struct {
	mu                 sync.Mutex
	accepted, received numberSet
	missing            int64 // accepted and not received
}

func (l *ledger) recordAccepted(seq int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.accepted.add(seq) && !l.received.has(seq) {
		l.missing++
	}
}

func (l *ledger) recordReceived(seq int64) (isNew bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	isNew = l.received.add(seq)
	if isNew && l.accepted.has(seq) {
		l.missing--
	}
	return isNew
}

func (l *ledger) countMissing() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.missing
}

// numberSet takes one bit for each number after the first gap.
type numberSet struct {
	base  int64 // all lower numbers are in the set; a multiple of 64
	words []uint64
}

func (s *numberSet) has(n int64) bool {
	word := int((n - s.base) / 64)
	return n < s.base || word < len(s.words) && s.words[word]&(1<<(n%64)) != 0
}

func (s *numberSet) add(n int64) (isNew bool) {
	if s.has(n) {
		return false
	}
	word := int((n - s.base) / 64)
	for len(s.words) <= word {
		s.words = append(s.words, 0)
	}
	s.words[word] |= 1 << (n % 64)
	for len(s.words) > 0 && s.words[0] == math.MaxUint64 {
		s.base, s.words = s.base+64, s.words[1:]
	}
	return true
}
