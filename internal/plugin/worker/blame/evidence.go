package blame

import (
	"hash/fnv"
	"slices"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"
)

// maxRecords limits the messages, and the topics, that a judge remembers. One that it has forgotten needs new evidence.
const maxRecords = 1 << 14

// strike is the number of points for failing again after another message has succeeded.
const strike = 3

// progress is the position of a judge in its sequence of attempts.
type progress struct {
	// attempts is the number of the latest attempt, and lastSuccess that of the latest one that has stored a message.
	attempts, lastSuccess uint64
	// recoveries counts the messages that were stored after the target had been unavailable for them.
	recoveries uint64
}

// record is the evidence against a message or a topic since its last success.
type record struct {
	failures, points int
	// mark is the progress at the failure with which the next one is compared.
	mark    progress
	since   time.Time
	verdict Verdict
	// cost is the time that the last failure has taken.
	cost time.Duration
}

// addFailure returns the points that a further failure deserves. A target that has meanwhile accepted messages that it refused before
// is unreliable, for example because it limits its rate, so the failure then proves less.
func (r *record) addFailure(now progress) (points int) {
	r.failures++
	switch {
	case r.failures == 1:
	case now.lastSuccess <= r.mark.attempts:
		return 0
	case now.recoveries > r.mark.recoveries:
		points = 1
	default:
		points = strike
	}
	r.mark = now
	return points
}

// records keeps only the hashes of its keys, because topics can be long.
type records struct {
	lru *simplelru.LRU[uint64, record]
}

func newRecords() records {
	lru, _ := simplelru.NewLRU[uint64, record](maxRecords, nil) // fails only for a size below 1
	return records{lru}
}

func hashKey(key string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(key))
	return h.Sum64()
}

// find returns the zero value for a key without failures.
func (rs records) find(key string) record {
	if rs.lru.Len() == 0 { // the usual case needs no hash
		return record{}
	}
	r, _ := rs.lru.Peek(hashKey(key))
	return r
}

func (rs records) put(key string, r record) { rs.lru.Add(hashKey(key), r) }

func (rs records) remove(key string) {
	if rs.lru.Len() > 0 {
		rs.lru.Remove(hashKey(key))
	}
}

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
