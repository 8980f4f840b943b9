package blame

import (
	"hash/fnv"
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
