// Package ratelimit limits the messages per second of a client or a user.
//
// It does not use golang.org/x/time/rate, which returns the token of a cancelled wait only if nobody has begun to wait since, and which
// cannot count more than one burst of messages that other nodes have already accepted.
package ratelimit

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
)

// burst is the time whose messages may pass at once.
const burst = time.Second

// Bucket is a token bucket. Each call names the limit per second, which must be positive, because settings can change at any time.
// The zero value is full. A Bucket is safe for concurrent use.
type Bucket struct {
	mu sync.Mutex // guards the fields below
	// fullAt is when the rate will have covered all counted messages.
	fullAt  time.Time
	waiters int
	// turn has capacity 1. Only the waiter that has filled it is counted in advance, so one that gives up delays nobody.
	turn chan struct{}
}

// predictFull returns fullAt after n further messages. The caller has locked b.mu.
func (b *Bucket) predictFull(limit, n int, now time.Time) time.Time {
	return now.Add(max(b.fullAt.Sub(now), 0) + time.Duration(n)*time.Second/time.Duration(limit))
}

// TryTake counts a message if it need not wait, and reports whether it did.
func (b *Bucket) TryTake(limit int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	fullAt := b.predictFull(limit, 1, now)
	if b.waiters > 0 || fullAt.Sub(now) > burst {
		return false
	}
	b.fullAt = fullAt
	return true
}

// Wait counts a message when its turn has come. If ctx ends before, it counts nothing and returns false.
func (b *Bucket) Wait(ctx context.Context, limit int) bool {
	turn := b.joinLine()
	defer b.leaveLine()
	select {
	case turn <- struct{}{}:
		defer func() { <-turn }()
	case <-ctx.Done():
		return false
	}
	if wait := b.Add(limit, 1); wait > 0 && !cadence.Pause(ctx, wait) {
		b.Return(limit)
		return false
	}
	return true
}

func (b *Bucket) joinLine() chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.turn == nil {
		b.turn = make(chan struct{}, 1)
	}
	b.waiters++
	return b.turn
}

func (b *Bucket) leaveLine() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiters--
}

// Add counts n messages even beyond the limit, and returns the time until the rate covers them.
func (b *Bucket) Add(limit, n int) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	b.fullAt = b.predictFull(limit, n, now)
	return max(b.fullAt.Sub(now)-burst, 0)
}

// Return undoes the counting of a message that has not passed after all.
func (b *Bucket) Return(limit int) { b.Add(limit, -1) }

func (b *Bucket) isUnused(now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.waiters == 0 && now.Sub(b.fullAt) > burst
}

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
