package blame

import (
	"slices"
	"time"
)

// The target is at fault after few outcomes that suggest so, or after many that do not.
const (
	few  = 3
	many = 8
	// failureSpan and rejectionSpan are the differences of age from which failed and rejected messages are not a single burst.
	failureSpan   = time.Minute
	rejectionSpan = 5 * time.Second
)

// streak is the evidence against the target since its last success.
type streak struct {
	isUnreachable bool
	// unavailable counts attempts, because a single message has to reveal an outage too.
	unavailable      int
	failed, rejected sample
	// tried has the messages with any verdict.
	tried sample
}

// sample describes the variety of some messages.
type sample struct {
	count          int
	topics         []string // at most many
	oldest, newest time.Time
}

func (s *sample) add(m Message) {
	if s.count == 0 || m.ReceivedAt.Before(s.oldest) {
		s.oldest = m.ReceivedAt
	}
	if m.ReceivedAt.After(s.newest) {
		s.newest = m.ReceivedAt
	}
	if s.lacksTopic(m.Topic) {
		s.topics = append(s.topics, m.Topic)
	}
	s.count++
}

func (s *sample) hasManyTopics() bool { return len(s.topics) == many }

func (s *sample) lacksTopic(topic string) bool {
	return !s.hasManyTopics() && !slices.Contains(s.topics, topic)
}

func (s *sample) spans(d time.Duration) bool { return s.newest.Sub(s.oldest) >= d }

// addAnswer discards the evidence that any answer with this verdict refutes.
func (s *streak) addAnswer(v Verdict) {
	s.isUnreachable = false
	if v != Unavailable {
		s.unavailable = 0
	}
}

// addEvidence counts the failure of a message that is not known to be bad.
func (s *streak) addEvidence(m Message, o Outcome) {
	switch {
	case o.Wait > 0:
		s.unavailable += few
	case o.Verdict == Unavailable:
		s.unavailable++
	case o.Verdict == Rejected:
		s.rejected.add(m)
	case !m.IsRetry:
		s.failed.add(m)
	}
}

func (s *streak) rejectsAll() bool {
	return s.rejected.hasManyTopics() && s.rejected.spans(rejectionSpan)
}

func (s *streak) findFault() Fault {
	failsAll := s.failed.count >= many || s.failed.count >= few && s.failed.spans(failureSpan)
	switch {
	case s.isUnreachable:
		return Unreachable
	case s.unavailable >= few || failsAll || s.rejectsAll():
		return Failing
	}
	return NoFault
}
