package ratelimit

import (
	"maps"
	"sync"
	"time"
)

// minSweep is the size below which a Table keeps its unused buckets.
const minSweep = 64

// Table has a bucket for each key. A bucket outlives the connections that use it, so reconnecting does not refill it.
// The zero value is empty. A Table is safe for concurrent use.
type Table[K comparable] struct {
	mu      sync.Mutex // guards the fields below
	buckets map[K]*Bucket
	// sweepAt is the size at which unused buckets are deleted. It is twice the number that were last in use.
	sweepAt int
}

// Open returns the bucket of a key, for one message.
func (t *Table[K]) Open(key K) *Bucket {
	t.mu.Lock()
	defer t.mu.Unlock()
	if b := t.buckets[key]; b != nil {
		return b
	}
	if t.buckets == nil {
		t.buckets = map[K]*Bucket{}
	}
	now := time.Now()
	if len(t.buckets) >= t.sweepAt {
		maps.DeleteFunc(t.buckets, func(_ K, b *Bucket) bool { return b.isUnused(now) })
		t.sweepAt = max(2*len(t.buckets), minSweep)
	}
	b := &Bucket{fullAt: now}
	t.buckets[key] = b
	return b
}
